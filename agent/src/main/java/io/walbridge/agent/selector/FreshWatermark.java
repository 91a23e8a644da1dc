// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.selector;

import org.apache.kafka.common.requests.FetchRequest;

import java.util.Optional;

/**
 * Updates the high watermark in a leader's response to a follower. A follower's fetch offset can raise the high watermark, but Kafka
 * reads the value for the response before it takes that offset into account. A response that is sent without waiting therefore lacks
 * the rise that its own request has caused. Thread-safe.
 */
final class FreshWatermark {
    private static final int NO_LEADER_EPOCH = -1;

    private final SelectorHooks hooks;
    private final Replicas replicas;

    FreshWatermark(SelectorHooks hooks, Replicas replicas) {
        this.hooks = hooks;
        this.replicas = replicas;
    }

    /**
     * Returns a copy of a read's result with the current high watermark, or the result itself if there is nothing to update.
     *
     * @param params the request's FetchParams
     * @param readInfo the LogReadInfo that Kafka has produced for the partition
     */
    Object refresh(Object partition, Object params, FetchRequest.PartitionData request, Object readInfo) throws Throwable {
        boolean isFromFollower = (int) hooks.fetchReplicaId.invokeExact(params) >= 0;
        if (!isFromFollower) {
            return readInfo;
        }
        long highWatermark = replicas.readableEnd(partition, /* isReadCommitted= */ false);
        long oldHighWatermark = (long) hooks.readHighWatermark.invokeExact(readInfo);
        Optional<?> divergingEpoch = (Optional<?>) (Object) hooks.readDivergence.invokeExact(readInfo);
        if (highWatermark <= oldHighWatermark || divergingEpoch.isPresent()) {
            return readInfo;
        }
        // The follower's log has been validated only for the leader epoch of its request. The epoch is read after the high
        // watermark, so an unchanged epoch proves that the high watermark belongs to it.
        if (request.currentLeaderEpoch.orElse(NO_LEADER_EPOCH) != replicas.leaderEpoch(partition)) {
            return readInfo;
        }
        // All other values stay as they were read. For the log start offset, that is required (KAFKA-7104).
        Object data = (Object) hooks.readData.invokeExact(readInfo);
        long logStartOffset = (long) hooks.readLogStart.invokeExact(readInfo);
        long logEndOffset = (long) hooks.readLogEnd.invokeExact(readInfo);
        long lastStableOffset = (long) hooks.readLastStable.invokeExact(readInfo);
        return (Object) hooks.newReadInfo.invokeExact(data, (Object) divergingEpoch, highWatermark, logStartOffset, logEndOffset,
                lastStableOffset);
    }
}
