// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.selector;

import io.walbridge.proto.v1.SelectorReason;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.message.FetchResponseData;
import org.apache.kafka.common.protocol.Errors;

import java.time.Duration;
import java.util.Map;

/**
 * The follower's side of the selector: it sends consumers back by naming the leader as their preferred read replica.
 * Unlike any error code, that moves every library that follows redirects (ADR 36). Thread-safe.
 */
final class SendBack {
    private static final int MAX_ASSIGNMENTS = 100_000;
    private static final Duration RETENTION = SendBackBackoff.MAX_INTERVAL.multipliedBy(2);
    private static final Map<Short, SelectorReason> REPLACED_ERRORS = Map.of(
            Errors.NOT_LEADER_OR_FOLLOWER.code(), SelectorReason.SELECTOR_REASON_REASSIGNED,
            Errors.OFFSET_OUT_OF_RANGE.code(), SelectorReason.SELECTOR_REASON_OFFSET_OUT_OF_RANGE);

    private final Replicas replicas;
    private final FollowedPartitions followed;
    private final ConsumerLog log;
    private final ExpiringMap<Assignment, SendBackBackoff> backoffs = new ExpiringMap<>(MAX_ASSIGNMENTS, RETENTION, System.nanoTime());

    SendBack(Replicas replicas, FollowedPartitions followed, ConsumerLog log) {
        this.replicas = replicas;
        this.followed = followed;
        this.log = log;
    }

    /**
     * Returns the leader if a consumer should leave this follower, and otherwise {@link Replicas#NONE}.
     *
     * @param exclusion why the selector does not apply to this consumer and topic, or null
     */
    int check(ConsumerFetch consumer, Object partition, long offset, SelectorReason exclusion) throws Throwable {
        long now = System.nanoTime();
        TopicPartition name = replicas.name(partition);
        FollowedPartition state = followed.current(partition);
        SelectorReason fault = fault(partition, state, offset, now);
        if (fault != null) {
            return attempt(consumer, name, fault, true, now);
        }
        if (state == null) {
            return Replicas.NONE; // It may be a consumer of the former leader, which Kafka is about to fence.
        }
        if (exclusion != null) {
            return attempt(consumer, name, exclusion, false, now);
        }
        if (!replicas.zone().equals(consumer.zone())) {
            return attempt(consumer, name, SelectorReason.SELECTOR_REASON_OTHER_ZONE, false, now);
        }
        return Replicas.NONE;
    }

    /** Returns why this replica cannot serve an offset as well as the leader, or null. */
    private SelectorReason fault(Object partition, FollowedPartition state, long offset, long now) throws Throwable {
        if (!replicas.isInSync(replicas.name(partition))) {
            return SelectorReason.SELECTOR_REASON_NOT_IN_ISR;
        }
        if (state != null && state.isBehind(replicas.longPoll, now)) {
            return SelectorReason.SELECTOR_REASON_BEHIND;
        }
        // Some libraries reset their position or stop if a follower returns OFFSET_OUT_OF_RANGE.
        Replicas.Offsets offsets = replicas.offsets(partition);
        boolean hasOffset = offsets.logStart() <= offset && offset <= offsets.logEnd();
        return hasOffset ? null : SelectorReason.SELECTOR_REASON_OFFSET_OUT_OF_RANGE;
    }

    /**
     * Replaces the errors for replicas that a reassignment has removed, and for offsets that were deleted while the fetch waited.
     * Not every library leaves after an error.
     */
    void replaceErrors(ConsumerFetch consumer, FetchResponseData response) throws Throwable {
        for (var topic : response.responses()) {
            for (var data : topic.partitions()) {
                SelectorReason reason = REPLACED_ERRORS.get(data.errorCode());
                if (reason != null) {
                    replaceError(consumer, new TopicPartition(replicas.topicName(topic), data.partitionIndex()), data, reason);
                }
            }
        }
    }

    private void replaceError(ConsumerFetch consumer, TopicPartition name, FetchResponseData.PartitionData data, SelectorReason reason)
            throws Throwable {
        if (followed.get(name) == null) {
            return;
        }
        int leader = attempt(consumer, name, reason, true, System.nanoTime());
        if (leader != Replicas.NONE) {
            data.setErrorCode(Errors.NONE.code());
            data.setCurrentLeader(new FetchResponseData.LeaderIdAndEpoch());
            data.setPreferredReadReplica(leader);
        }
    }

    private int attempt(ConsumerFetch consumer, TopicPartition name, SelectorReason reason, boolean isUrgent, long now)
            throws Throwable {
        int leader = replicas.remoteLeader(name);
        if (leader == Replicas.NONE) {
            return Replicas.NONE;
        }
        SendBackBackoff backoff = backoffs.use(new Assignment(consumer.connection(), name), now, SendBackBackoff::new);
        if (backoff != null && !backoff.tryAcquire(isUrgent, now)) {
            return Replicas.NONE;
        }
        log.record(consumer, name.topic(), reason, now);
        return leader;
    }
}
