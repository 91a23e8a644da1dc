// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.upload;

import io.walbridge.agent.broker.LogSource;
import io.walbridge.agent.broker.RecordBatches;
import io.walbridge.proto.frame.v1.SkipCause;
import io.walbridge.proto.frame.v1.SkippedRange;
import org.apache.kafka.common.errors.CorruptRecordException;

import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.Map;
import java.util.NavigableMap;

/**
 * Separates the batches of a log that the backup can store from the offsets that it must skip. Thread-safe.
 *
 * <p>At first the filter only looks for bytes that are no v2 batches. Once the storage manager has rejected a section, the filter
 * becomes <em>strict</em>, and also checks each batch's size, checksum and leader epoch. A rejection alone never causes a skip, because
 * a daemon that rejects everything would then make the backup skip everything.
 */
public final class BatchFilter {
    /** An upload never splits a batch, and the daemon accepts at most this many bytes in one copy (config.MaxCopyBytes). */
    public static final int MAX_BATCH_BYTES = 32 << 20;

    private static final long UNREADABLE = Long.MAX_VALUE;

    private final LogSource source;
    private final NavigableMap<Integer, Long> epochHistory;
    private volatile boolean isStrict;
    private volatile boolean requiresOriginals;

    BatchFilter(LogSource source, NavigableMap<Integer, Long> epochHistory) {
        this.source = source;
        this.epochHistory = epochHistory;
    }

    /** Makes the filter also keep out the batches that Kafka's cleaner has changed, and the gaps between batches. */
    void requireOriginals() {
        requiresOriginals = true;
    }

    /** Like {@link LogSource#read}, but returns no bytes if Kafka finds its log corrupt. */
    ByteBuffer read(long offset, int maxBytes) throws IOException {
        try {
            return source.read(offset, maxBytes);
        } catch (CorruptRecordException e) {
            return ByteBuffer.allocate(0);
        }
    }

    /** Makes the filter strict, and returns whether it would then have kept some of a rejected section's batches from the upload. */
    boolean explainsRejection(ByteBuffer section) {
        isStrict = true;
        return leadingBatches(section).remaining() < section.remaining();
    }

    /** Returns the complete batches that precede the first one that cannot be stored. */
    ByteBuffer leadingBatches(ByteBuffer bytes) {
        ByteBuffer rest = bytes.slice();
        long nextOffset = -1;
        for (ByteBuffer batch = firstBatch(rest); batch != null; batch = firstBatch(rest)) {
            if (isStrict || requiresOriginals) {
                RecordBatches.Header header = RecordBatches.header(batch);
                // No checksum covers a base offset. After a jump, a new read lets Kafka's index decide which batch is next.
                boolean isConsecutive = nextOffset < 0 || header.baseOffset() == nextOffset;
                if (!isConsecutive || isUnwanted(batch) || (isStrict && (header.size() > MAX_BATCH_BYTES || isCorrupt(batch)))) {
                    break;
                }
                nextOffset = header.lastOffset() + 1;
            }
            rest.position(rest.position() + batch.remaining());
        }
        return rest.flip();
    }

    /**
     * Returns the offsets that the upload must skip at the start of a read, or null if there are none.
     *
     * @param bytes the result of a read at the offset from
     * @param end the offset at which the upload stops for now, which is greater than from
     */
    SkippedRange findSkip(long from, long end, ByteBuffer bytes) throws IOException {
        long lastOldOffset = RecordBatches.lastOffsetInOldFormat(bytes);
        if (lastOldOffset >= from) {
            return range(from, Math.min(end, lastOldOffset + 1), SkipCause.SKIP_CAUSE_OLD_FORMAT);
        }
        long firstInBytes = firstOffsetIn(bytes, from);
        if (firstInBytes > from) {
            long readable = firstReadableOffset(from, end);
            boolean isGap = firstInBytes != UNREADABLE && readable == Math.min(end, firstInBytes);
            return readable == from ? null : range(from, readable, isGap ? SkipCause.SKIP_CAUSE_NOT_IN_LOG : SkipCause.SKIP_CAUSE_CORRUPT);
        }
        ByteBuffer batch = firstBatch(bytes);
        if (!isStrict && !isUnwanted(batch)) {
            return null;
        }
        RecordBatches.Header header = RecordBatches.header(batch);
        if (isCorrupt(batch)) {
            // The header has the number of offsets twice, and either may be the damaged field.
            long offsets = Math.min(header.lastOffsetDelta() + 1L, RecordBatches.recordCount(batch));
            long batchEnd = Math.max(from + 1, header.baseOffset() + offsets);
            return range(from, Math.min(end, batchEnd), SkipCause.SKIP_CAUSE_CORRUPT);
        }
        if (isUnwanted(batch)) {
            return range(from, header.lastOffset() + 1, SkipCause.SKIP_CAUSE_NOT_IN_LOG);
        }
        return header.size() > MAX_BATCH_BYTES ? range(from, header.lastOffset() + 1, SkipCause.SKIP_CAUSE_TOO_LARGE) : null;
    }

    static String describe(SkipCause cause) {
        return switch (cause) {
            case SKIP_CAUSE_OLD_FORMAT -> "they have message format v0 or v1";
            case SKIP_CAUSE_TOO_LARGE -> "their batch exceeds " + MAX_BATCH_BYTES + " bytes";
            case SKIP_CAUSE_NOT_IN_LOG -> "the log has no such records";
            default -> "the log is damaged";
        };
    }

    private static SkippedRange range(long from, long to, SkipCause cause) {
        return SkippedRange.newBuilder().setFirstOffset(from).setLastOffset(to - 1).setCause(cause).build();
    }

    /**
     * Returns the first offset in [from, end) at which Kafka can read a batch, or end. Kafka finds a batch from the preceding entry of
     * its index, so a damaged length hides only the offsets up to the next entry. The search takes growing steps until it has passed
     * that entry, and then bisects.
     */
    private long firstReadableOffset(long from, long end) throws IOException {
        long unreadable = from - 1;
        long readable = end;
        while (readable - unreadable > 1) {
            long step = Math.max(1, unreadable + 1 - from);
            long probe = unreadable + Math.min(step, (readable - unreadable) / 2);
            long found = firstOffsetIn(read(probe, 1), probe);
            readable = Math.min(readable, found);
            if (found > probe) {
                unreadable = probe;
            }
        }
        return readable;
    }

    /** Returns the first offset that the result of a read has, from the offset of that read on, or UNREADABLE. */
    private static long firstOffsetIn(ByteBuffer bytes, long offset) {
        if (RecordBatches.lastOffsetInOldFormat(bytes) >= offset) {
            return offset;
        }
        ByteBuffer batch = firstBatch(bytes);
        return batch == null ? UNREADABLE : Math.max(offset, RecordBatches.header(batch).baseOffset());
    }

    /** Returns null unless the bytes start with a complete v2 batch. */
    private static ByteBuffer firstBatch(ByteBuffer bytes) {
        try {
            return RecordBatches.first(bytes);
        } catch (CorruptRecordException e) {
            return null;
        }
    }

    private boolean isUnwanted(ByteBuffer batch) {
        return requiresOriginals && RecordBatches.isCleaned(batch);
    }

    private boolean isCorrupt(ByteBuffer batch) {
        RecordBatches.Header header = RecordBatches.header(batch);
        return !RecordBatches.hasContentOf(batch, header) || !matchesEpochHistory(header);
    }

    /** No checksum covers a batch's leader epoch. A batch that precedes the history may have any earlier epoch. */
    private boolean matchesEpochHistory(RecordBatches.Header header) {
        for (Map.Entry<Integer, Long> epoch : epochHistory.descendingMap().entrySet()) {
            if (epoch.getValue() <= header.lastOffset()) {
                return header.leaderEpoch() == epoch.getKey();
            }
        }
        return header.leaderEpoch() < epochHistory.firstKey();
    }
}
