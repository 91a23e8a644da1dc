// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.selector;

import org.apache.kafka.common.requests.FetchRequest;

import java.util.Optional;

/**
 * Updates the high watermark in a leader's response to a follower. Kafka reads it before it counts the request's offset,
 * so a response that does not wait lacks the rise that its own request has caused. Thread-safe.
 */
final class FreshWatermark {
    private final SelectorHooks hooks;
    private final Replicas replicas;

    FreshWatermark(SelectorHooks hooks, Replicas replicas) {
        this.hooks = hooks;
        this.replicas = replicas;
    }

    /** Returns a LogReadInfo with the current high watermark. The log start offset must stay as it was read (KAFKA-7104). */
    Object refresh(Object partition, Object params, FetchRequest.PartitionData request, Object info) throws Throwable {
        if ((int) hooks.fetchReplicaId.invokeExact(params) < 0) {
            return info;
        }
        long highWatermark = replicas.readableEnd(partition, false);
        Optional<?> divergence = (Optional<?>) (Object) hooks.readDivergence.invokeExact(info);
        if (highWatermark <= (long) hooks.readHighWatermark.invokeExact(info) || divergence.isPresent()) {
            return info;
        }
        // The follower's log has been validated only for the epoch of its request. Reading the epoch after the high
        // watermark proves that the value belongs to that epoch.
        if (request.currentLeaderEpoch.orElse(-1) != replicas.leaderEpoch(partition)) {
            return info;
        }
        return (Object) hooks.newReadInfo.invokeExact((Object) hooks.readData.invokeExact(info), (Object) divergence, highWatermark,
                (long) hooks.readLogStart.invokeExact(info), (long) hooks.readLogEnd.invokeExact(info),
                (long) hooks.readLastStable.invokeExact(info));
    }
}
