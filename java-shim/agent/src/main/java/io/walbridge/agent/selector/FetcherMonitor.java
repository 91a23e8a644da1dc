// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.selector;

import io.walbridge.agent.broker.TaggedField;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.internals.PartitionStates;
import org.apache.kafka.common.message.FetchRequestData;
import org.apache.kafka.common.message.FetchResponseData;
import org.apache.kafka.common.message.FetchResponseData.PartitionData;
import org.apache.kafka.common.protocol.Errors;
import org.apache.kafka.common.requests.FetchResponse;

import java.time.Duration;
import java.util.HashMap;
import java.util.Iterator;
import java.util.Map;
import java.util.concurrent.atomic.LongAdder;
import java.util.concurrent.locks.ReentrantLock;

/**
 * Observes one replica fetcher for the partitions that consumers read from this broker. It records whether they are up to
 * date, and gets their high watermarks promptly (ADR 36). Only the fetcher's own thread may use it.
 */
final class FetcherMonitor {
    private static final Duration SCAN_INTERVAL = Duration.ofMillis(250);

    private final Replicas replicas;
    private final FollowedPartitions followed;
    private final SelectorConfig config;
    private final LongAdder extraFetches;
    /** Kafka's lock of {@link #states}. */
    private final ReentrantLock lock;
    private final PartitionStates<?> states;

    private final ShortPoll poll = new ShortPoll();
    private final Map<TopicPartition, Awaited> awaited = new HashMap<>();
    /** The response that Kafka is processing, or null. */
    private FetchResponseData response;
    private boolean hasResponded;
    private long respondedAt;
    private long scannedAt = System.nanoTime();
    private int partitionCount;

    /** A partition whose consumers may be waiting for the high watermark. */
    private static final class Awaited {
        long highWatermark = -1;
        /** When the wait for a higher value began. */
        long since;
        /** Kafka's immutable PartitionFetchState from before the current request. */
        Object fetchState;
    }

    FetcherMonitor(SelectorHooks hooks, Replicas replicas, FollowedPartitions followed, SelectorConfig config,
            LongAdder extraFetches) throws Throwable {
        this.replicas = replicas;
        this.followed = followed;
        this.config = config;
        this.extraFetches = extraFetches;
        Object fetcher = Thread.currentThread();
        lock = (ReentrantLock) (Object) hooks.partitionLock.invokeExact(fetcher);
        states = (PartitionStates<?>) (Object) hooks.partitionStates.invokeExact(fetcher);
    }

    /** Runs after Kafka has processed a response, and before it builds the next request. */
    void betweenFetches() throws Throwable {
        if (response != null && poll.onResponse(hasRecords(response))) {
            extraFetches.increment();
        }
        response = null;
        long now = System.nanoTime();
        if (followed.isEmpty(now)) {
            awaited.clear();
            return;
        }
        lock.lock();
        try {
            if (now - scannedAt >= SCAN_INTERVAL.toNanos() || states.size() != partitionCount) {
                scanPartitions(now);
            }
            updateAwaited(now);
        } finally {
            lock.unlock();
        }
    }

    /** By now the relay has replaced the response's pointers with records. */
    private static boolean hasRecords(FetchResponseData response) {
        for (var topic : response.responses()) {
            for (PartitionData data : topic.partitions()) {
                if (FetchResponse.recordsSize(data) > 0) {
                    return true;
                }
            }
        }
        return false;
    }

    /** Covers the partitions that responses omit: those that are idle, and those that have just joined this fetcher. */
    private void scanPartitions(long now) throws Throwable {
        scannedAt = now;
        partitionCount = states.size();
        for (TopicPartition name : states.partitionSet()) {
            FollowedPartition partition = followed.get(name);
            if (partition == null) {
                continue;
            }
            if (hasResponded) {
                partition.onLeaderResponse(respondedAt, replicas.offsets(partition.partition).logEnd());
            }
            awaited.computeIfAbsent(name, any -> new Awaited());
        }
    }

    /** Keeps only this fetcher's partitions that have consumers, and records above the high watermark. */
    private void updateAwaited(long now) throws Throwable {
        for (Iterator<Map.Entry<TopicPartition, Awaited>> entries = awaited.entrySet().iterator(); entries.hasNext(); ) {
            Map.Entry<TopicPartition, Awaited> entry = entries.next();
            Awaited wait = entry.getValue();
            FollowedPartition partition = followed.get(entry.getKey());
            wait.fetchState = states.stateValue(entry.getKey());
            if (!config.isWatermarkEnabled() || wait.fetchState == null || partition == null || !partition.hasConsumers(now)) {
                entries.remove();
                continue;
            }
            Replicas.Offsets offsets = replicas.offsets(partition.partition);
            if (offsets.highWatermark() >= offsets.logEnd()) {
                entries.remove();
            } else if (offsets.highWatermark() != wait.highWatermark) {
                wait.highWatermark = offsets.highWatermark();
                wait.since = now;
            }
        }
    }

    void beforeFetch(FetchRequestData request) {
        if (awaited.isEmpty()) {
            return;
        }
        long now = System.nanoTime();
        long waitedNanos = Long.MAX_VALUE;
        for (Awaited wait : awaited.values()) {
            waitedNanos = Math.min(waitedNanos, now - wait.since);
        }
        request.setMaxWaitMs(poll.maxWaitMs(request.maxWaitMs(), waitedNanos, partitionCount));
    }

    /** Runs before the relay reads the response's pointers from a bucket, and before Kafka processes the response. */
    void afterFetch(FetchResponseData received) throws Throwable {
        response = received;
        if (received.errorCode() != Errors.NONE.code()) {
            return;
        }
        hasResponded = true;
        respondedAt = System.nanoTime();
        if (followed.isEmpty(respondedAt)) {
            return;
        }
        boolean mayHavePointers = TaggedField.get(received) != null;
        for (var topic : received.responses()) {
            String topicName = replicas.topicName(topic);
            for (PartitionData data : topic.partitions()) {
                observe(new TopicPartition(topicName, data.partitionIndex()), data, mayHavePointers);
            }
        }
    }

    private void observe(TopicPartition name, PartitionData data, boolean mayHavePointers) throws Throwable {
        FollowedPartition partition = followed.get(name);
        if (partition == null) {
            return;
        }
        if (data.errorCode() != Errors.NONE.code()) {
            partition.onLeaderError();
            return;
        }
        partition.onLeaderHighWatermark(data.highWatermark());
        Awaited wait = awaited.computeIfAbsent(name, any -> new Awaited());
        if (!mayHavePointers || FetchResponse.isDivergingEpoch(data) || data.highWatermark() <= wait.highWatermark) {
            return;
        }
        boolean isApplied = applyEarly(name, partition, wait, data.highWatermark());
        if (isApplied) {
            replicas.completeDelayedFetches(partition.partition);
        }
    }

    /**
     * Applies a response's high watermark as Kafka would after the bucket read. The leader has validated this replica's log
     * only for the fetch state of the request. A truncation, a leader change or a removal replaces that state, and the
     * lock excludes them.
     */
    private boolean applyEarly(TopicPartition name, FollowedPartition partition, Awaited wait, long highWatermark) throws Throwable {
        lock.lock();
        try {
            if (wait.fetchState == null || states.stateValue(name) != wait.fetchState) {
                return false;
            }
            replicas.updateHighWatermark(partition.partition, highWatermark);
            return true;
        } finally {
            lock.unlock();
        }
    }
}
