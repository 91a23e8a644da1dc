// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.relay.hooks;

import io.walbridge.agent.broker.LogHooks;
import io.walbridge.agent.broker.RecordBatches;
import org.apache.kafka.common.config.AbstractConfig;
import org.apache.kafka.common.config.TopicConfig;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

import java.nio.ByteBuffer;
import java.util.List;

/**
 * Appends the records of a relayed fetch in parts, none of which is larger than an append of stock Kafka. Thread-safe.
 *
 * <p>A relayed fetch ignores replica.fetch.max.bytes, so that the follower reads each object once. But Kafka rejects an
 * append that exceeds the log's segment size, and then stops replicating the partition until its next leader change.
 */
public final class FollowerLog {
    private static final Logger LOG = LoggerFactory.getLogger(FollowerLog.class);

    private final LogHooks hooks;
    private final RelayHooks relay;
    private final int fetchMaxBytes;

    /** @param fetchMaxBytes replica.fetch.max.bytes */
    FollowerLog(LogHooks hooks, RelayHooks relay, int fetchMaxBytes) {
        this.hooks = hooks;
        this.relay = relay;
        this.fetchMaxBytes = fetchMaxBytes;
    }

    /**
     * Replaces Partition.appendRecordsToFollowerOrFutureReplica for records that need several parts. It calls that method
     * for each part, and stops at the first one that Kafka does not append completely. The fetcher requests the rest again.
     *
     * @return Kafka's result for the last part that was appended, with the size of all parts. It is null if nothing was
     *     appended, and Kafka must then process the records by itself. That is also the case after an exception.
     */
    public Object appendInParts(Object partition, Object records, int leaderEpoch) throws Throwable {
        int maxBytes = Math.min(fetchMaxBytes, segmentBytes(partition));
        if ((int) hooks.recordsSize.invokeExact(records) <= maxBytes) {
            return null;
        }
        List<ByteBuffer> parts = RecordBatches.divide((ByteBuffer) (Object) relay.recordsBuffer.invokeExact(records), maxBytes);
        if (parts.size() < 2) {
            return null;
        }
        Object lastResult = null;
        int totalBytes = 0;
        for (ByteBuffer part : parts) {
            int partBytes = part.remaining();
            Object result = tryAppend(partition, part, leaderEpoch);
            int appendedBytes = result == null ? 0 : (int) relay.validBytes.invokeExact(appendInfo(result));
            if (appendedBytes > 0) {
                totalBytes += appendedBytes;
                relay.setValidBytes.invokeExact(appendInfo(result), totalBytes); // The fetcher's byte rate counts it.
                lastResult = result;
            }
            if (appendedBytes < partBytes) {
                break;
            }
        }
        return lastResult;
    }

    /**
     * Returns null if Kafka rejects the part. The exception must not reach the fetcher, whose fetch offset would then
     * miss the earlier parts. Kafka throws it again when the part is the first of an append.
     */
    private Object tryAppend(Object partition, ByteBuffer part, int leaderEpoch) throws Throwable {
        Object records = (Object) hooks.readableRecords.invokeExact((Object) part);
        try {
            return (Object) relay.appendToFollower.invokeExact(partition, records, false, leaderEpoch);
        } catch (RuntimeException e) {
            LOG.debug("Cannot append a part of the relayed records", e);
            return null;
        }
    }

    private Object appendInfo(Object result) throws Throwable {
        return (Object) hooks.get.invokeExact(result);
    }

    private int segmentBytes(Object partition) throws Throwable {
        Object log = (Object) relay.localLog.invokeExact(partition);
        return ((AbstractConfig) (Object) hooks.logConfig.invokeExact(log)).getInt(TopicConfig.SEGMENT_BYTES_CONFIG);
    }
}
