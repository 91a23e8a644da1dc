// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.kafka;

import org.apache.kafka.common.TopicIdPartition;
import org.apache.kafka.common.Uuid;

import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.NavigableMap;

/**
 * A partition that this broker leads, in one leader epoch, with one log. Equal to another where partition, log and
 * epoch are the same. Thread-safe.
 */
public interface LedPartition {
    /**
     * Whole record batches of this leader epoch at the log's end, where they are in the log's file.
     *
     * @param records Kafka's FileRecords
     * @param end the offset after the last batch
     * @param maxTimestamp at least the largest of the records' timestamps
     */
    record FileRange(Object records, int sizeInBytes, long end, long maxTimestamp) {}

    TopicIdPartition id();

    int leaderEpoch();

    /**
     * Whether this broker has led the partition without a break since this object was made. While it does, the log is
     * not truncated: bytes that were read before a call that returns true are the log's.
     */
    boolean stillLed();

    long logStartOffset();

    long logEndOffset();

    /** Consumers see the records below it, and producers with acks=all have their answers for them. */
    long highWatermark();

    /** Where what the WAL has to hold begins: at the log start, or after what the topic's remote tier has (KIP-405). */
    long neededFrom();

    /** The topic's retention.ms; Long.MAX_VALUE if it has none. */
    long retentionMs();

    /** The bytes of the log from offset to its end; all of them where the log starts later. */
    long bytesFrom(long offset);

    /** Whether other brokers have or get a replica. */
    boolean replicated();

    /** Whether another broker's replica is in sync. */
    boolean hasReplicaInSync();

    /**
     * Reads from the batch that holds offset on, at most maxBytes, but at least one whole batch. The last batch may be
     * cut off. The bytes are a copy; none where offset is the log's end.
     *
     * @throws org.apache.kafka.common.errors.OffsetOutOfRangeException where offset is not in the log
     */
    ByteBuffer read(long offset, int maxBytes) throws IOException;

    /**
     * What has been appended from offset on, without reading it. Null where that is more than maxBytes, or where the
     * last read or call of this did not come to the log's end at offset, or where the log does not simply go on.
     */
    FileRange appended(long offset, int maxBytes);

    /**
     * Everything of the log below offset is stored. Producers with acks=all get their answers for that, and consumers the
     * records; from the first call on they wait for it. Must be called on a thread that is never interrupted. Does nothing
     * without durable acks.
     */
    void stored(long offset);

    /**
     * Removes the limit that {@link #stored} set, with the same restriction on the thread. The high watermark rises only if the log
     * neither requires durable acks nor needs recovery. May flush the log.
     */
    void releaseAcks();

    /** Lets Kafka acknowledge records that are not stored, until the next call of {@link #stored}; on the same kind of thread. */
    void suspendDurableAcks();

    /** Whether durable acks are configured for the topic, and this is its only replica. */
    boolean requiresDurableAcks();

    /** Whether the log is known to have had durable acks, in this process or an earlier one, and was not released since. */
    boolean hadDurableAcks();

    /** Whether the log may lack acknowledged records that the WAL has. If so, it rejects appends until {@link #markRecovered}. */
    boolean needsRecovery();

    /** Records that the log was reconciled with the WAL. This holds for the life of the process. */
    void markRecovered();

    /**
     * Drops the records from offset on. Only during recovery, on a thread that is never interrupted, as the two methods
     * below. They throw an exception if this broker does not lead the partition any more.
     */
    void truncate(long offset);

    /** Appends a record batch with the offsets and the leader epoch that it has. Only after truncate, and before beginEpoch. */
    void append(ByteBuffer batch);

    /** Has the present leader epoch begin at the log's end. */
    void beginEpoch();

    /** Has listener called after every append, on the thread that appends; there is one listener of a partition. */
    void onAppend(Runnable listener);

    /** Ends that, if listener is still the one. */
    void removeOnAppend(Runnable listener);

    /** The start offset of every leader epoch of the log. */
    NavigableMap<Integer, Long> lineage();

    /** The id of the log directory that holds the log. */
    Uuid logDirId();

    int segmentBytes();

    boolean compacted();
}
