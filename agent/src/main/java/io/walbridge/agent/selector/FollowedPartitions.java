// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.selector;

import org.apache.kafka.common.TopicPartition;

import java.time.Duration;

/** The partitions that consumers have recently read from this broker while it was their follower. Thread-safe. */
final class FollowedPartitions {
    private static final int CAPACITY = 100_000;
    /** A paused consumer can return for as long as its library keeps a preferred read replica, which is usually five minutes. */
    private static final Duration RETENTION = Duration.ofMinutes(10);

    private final Replicas replicas;
    private final ExpiringMap<TopicPartition, FollowedPartition> partitions;

    FollowedPartitions(Replicas replicas, long now) {
        this.replicas = replicas;
        partitions = new ExpiringMap<>(CAPACITY, RETENTION, now);
    }

    /** Records that a consumer has read a partition that this broker follows. */
    void onConsumerFetch(ConsumerFetch consumer, Object partition, long now) throws Throwable {
        TopicPartition name = replicas.name(partition);
        int leaderEpoch = replicas.leaderEpoch(partition);
        if (current(partition) == null) {
            partitions.remove(name); // Any entry is from an earlier leader epoch, or from a deleted replica.
        }
        FollowedPartition followed = partitions.getOrCreate(name, now, () -> new FollowedPartition(partition, leaderEpoch, now));
        if (followed != null) {
            followed.onConsumerFetch(consumer.maxWaitMs(), now);
        }
    }

    /** Returns the entry of this very Partition object in its current leader epoch, or null. */
    FollowedPartition current(Object partition) throws Throwable {
        FollowedPartition followed = partitions.peek(replicas.name(partition));
        if (followed == null || followed.partition != partition) {
            return null;
        }
        return followed.leaderEpoch == replicas.leaderEpoch(partition) ? followed : null;
    }

    /** Returns the latest entry with a name, or null. Its leader epoch may have ended, and its replica may have been deleted. */
    FollowedPartition get(TopicPartition name) {
        return partitions.peek(name);
    }

    /** Evicts the expired entries, and returns whether none is left. */
    boolean isEmpty(long now) {
        partitions.evictExpired(now);
        return partitions.isEmpty();
    }

    /** Whether a consumer's fetch is waiting on any followed partition, or is about to arrive. */
    boolean hasConsumers(long now) {
        return partitions.anyMatch(followed -> followed.hasConsumers(now));
    }
}
