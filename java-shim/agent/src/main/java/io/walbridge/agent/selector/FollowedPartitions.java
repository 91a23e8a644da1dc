// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.selector;

import org.apache.kafka.common.TopicPartition;

import java.time.Duration;

/** The partitions that consumers have recently read from this broker while it was a follower. Thread-safe. */
final class FollowedPartitions {
    private static final int CAPACITY = 100_000;
    /** A paused consumer can return for as long as its library keeps a preferred read replica, usually five minutes. */
    private static final Duration RETENTION = Duration.ofMinutes(10);

    private final Replicas replicas;
    private final ExpiringMap<TopicPartition, FollowedPartition> partitions = new ExpiringMap<>(CAPACITY, RETENTION, System.nanoTime());

    FollowedPartitions(Replicas replicas) {
        this.replicas = replicas;
    }

    /** Records that a consumer has read a partition that this broker follows. */
    void onConsumerFetch(ConsumerFetch consumer, Object partition) throws Throwable {
        long now = System.nanoTime();
        TopicPartition name = replicas.name(partition);
        int leaderEpoch = replicas.leaderEpoch(partition);
        if (current(partition) == null) {
            partitions.remove(name);
        }
        FollowedPartition followed = partitions.use(name, now, () -> new FollowedPartition(partition, leaderEpoch, now));
        if (followed != null) {
            followed.onConsumerFetch(consumer.maxWaitMs(), now);
        }
    }

    /** Returns the entry of Kafka's Partition in its current leader epoch, or null. */
    FollowedPartition current(Object partition) throws Throwable {
        FollowedPartition followed = partitions.peek(replicas.name(partition));
        boolean isCurrent = followed != null && followed.partition == partition && followed.leaderEpoch == replicas.leaderEpoch(partition);
        return isCurrent ? followed : null;
    }

    /** Returns the latest entry with a name, or null. Its replica may have been deleted since. */
    FollowedPartition get(TopicPartition name) {
        return partitions.peek(name);
    }

    boolean isEmpty(long now) {
        partitions.expire(now);
        return partitions.isEmpty();
    }

    boolean hasConsumers(long now) {
        return partitions.anyMatch(followed -> followed.hasConsumers(now));
    }
}
