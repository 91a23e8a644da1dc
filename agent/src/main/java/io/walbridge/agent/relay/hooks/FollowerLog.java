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
     * for each part, and stops at the first part that Kafka does not append completely. The fetcher requests the rest again.
     * Each of those calls passes through the advice and this method again, and is then left to Kafka, because it has only one part.
     *
     * @return Kafka's result for the last part that was appended, with the size of all parts. It is null if nothing was
     *     appended, and Kafka must then process the records by itself. Kafka also does that if this method throws.
     */
    public Object appendInParts(Object partition, Object records, int leaderEpoch) throws Throwable {
        int maxBytes = Math.min(fetchMaxBytes, segmentBytes(partition));
        int recordBytes = (int) hooks.recordsSize.invokeExact(records);
        if (recordBytes <= maxBytes) {
            return null;
        }
        ByteBuffer batches = (ByteBuffer) (Object) relay.recordsBuffer.invokeExact(records);
        List<ByteBuffer> parts = RecordBatches.divide(batches, maxBytes);
        if (parts.size() < 2) {
            return null; // A single batch cannot be divided.
        }
        return appendParts(partition, parts, leaderEpoch);
    }

    private Object appendParts(Object partition, List<ByteBuffer> parts, int leaderEpoch) throws Throwable {
        Object lastResult = null;
        int totalBytes = 0;
        for (ByteBuffer part : parts) {
            int partBytes = part.remaining();
            Object result = tryAppend(partition, part, leaderEpoch);
            int appendedBytes = 0;
            if (result != null) {
                appendedBytes = (int) relay.validBytes.invokeExact(appendInfo(result));
            }
            if (appendedBytes > 0) {
                totalBytes += appendedBytes;
                // The fetcher adds the size in the result to its byte rate, so the result must cover all parts.
                relay.setValidBytes.invokeExact(appendInfo(result), totalBytes);
                lastResult = result;
            }
            if (appendedBytes < partBytes) {
                break;
            }
        }
        return lastResult;
    }

    /**
     * Appends one part, and returns null if Kafka rejects it. Kafka's exception must not reach the fetcher, which would then keep its
     * fetch offset although the earlier parts are in the log. The error is not lost: the next fetch begins with the rejected part, so
     * nothing is appended here, and Kafka throws the exception again when it processes the records by itself.
     */
    private Object tryAppend(Object partition, ByteBuffer part, int leaderEpoch) throws Throwable {
        Object records = (Object) hooks.readableRecords.invokeExact((Object) part);
        try {
            boolean isFutureReplica = false;
            return (Object) relay.appendToFollower.invokeExact(partition, records, isFutureReplica, leaderEpoch);
        } catch (RuntimeException e) {
            LOG.debug("Cannot append a part of the relayed records", e);
            return null;
        }
    }

    /** Returns the LogAppendInfo in the scala.Option that an append returns. */
    private Object appendInfo(Object result) throws Throwable {
        return (Object) hooks.get.invokeExact(result);
    }

    private int segmentBytes(Object partition) throws Throwable {
        Object log = (Object) relay.localLog.invokeExact(partition);
        AbstractConfig topicConfig = (AbstractConfig) (Object) hooks.logConfig.invokeExact(log);
        return topicConfig.getInt(TopicConfig.SEGMENT_BYTES_CONFIG);
    }
}
