// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.broker;

import org.apache.kafka.common.errors.CorruptRecordException;

import java.nio.ByteBuffer;
import java.util.ArrayList;
import java.util.List;

/**
 * Splits log bytes into runs of record batches with the same leader epoch. It parses the v2 batch headers itself,
 * because Kafka's record classes moved in 4.3.
 */
public final class RecordBatches {
    private static final int LENGTH = 8;
    private static final int LEADER_EPOCH = 12;
    private static final int MAGIC = 16;
    private static final int LAST_OFFSET_DELTA = 23;
    private static final int MAX_TIMESTAMP = 35;
    private static final int RECORD_COUNT = 57;
    /** Bytes before the part that the length field counts. */
    private static final int LOG_OVERHEAD = 12;
    private static final int HEADER = 61;
    private static final byte MAGIC_V2 = 2;

    private RecordBatches() {}

    /**
     * Consecutive complete batches of one leader epoch.
     *
     * @param lastOffset inclusive
     * @param maxTimestamp in Unix milliseconds, or -1
     * @param records the record count, including control records
     */
    public record Run(ByteBuffer bytes, int leaderEpoch, long baseOffset, long lastOffset, long maxTimestamp,
                      long records) {}

    /**
     * Returns the first batch, or null if it is incomplete.
     *
     * @throws CorruptRecordException if it is not a v2 record batch
     */
    public static ByteBuffer first(ByteBuffer bytes) {
        int at = bytes.position();
        if (bytes.remaining() < HEADER) {
            return null;
        }
        int size = LOG_OVERHEAD + bytes.getInt(at + LENGTH);
        long baseOffset = bytes.getLong(at);
        byte magic = bytes.get(at + MAGIC);
        if (magic != MAGIC_V2) {
            throw new CorruptRecordException("record batch at offset " + baseOffset + " has format v" + magic
                    + "; only v2 (written since Kafka 0.11) can be stored");
        }
        if (size < HEADER) {
            throw new CorruptRecordException("record batch at offset " + baseOffset + " has an invalid size of " + size
                    + " bytes");
        }
        return size > bytes.remaining() ? null : bytes.slice(at, size);
    }

    /** Returns the number of records in a result of {@link #first}. */
    public static int recordCount(ByteBuffer batch) {
        return batch.getInt(RECORD_COUNT);
    }

    /**
     * Splits bytes at leader epoch changes, ignoring a trailing partial batch.
     *
     * @throws CorruptRecordException if the bytes are not v2 record batches
     */
    public static List<Run> split(ByteBuffer bytes) {
        List<Run> runs = new ArrayList<>(1);
        ByteBuffer rest = bytes.duplicate();
        for (ByteBuffer batch = first(rest); batch != null; batch = first(rest)) {
            rest.position(rest.position() + batch.remaining());
            Run run = describe(batch);
            if (!runs.isEmpty() && runs.get(runs.size() - 1).leaderEpoch == run.leaderEpoch) {
                Run before = runs.remove(runs.size() - 1);
                int size = before.bytes.remaining() + batch.remaining();
                run = new Run(bytes.slice(rest.position() - size, size), run.leaderEpoch, before.baseOffset,
                        run.lastOffset, Math.max(before.maxTimestamp, run.maxTimestamp), before.records + run.records);
            }
            runs.add(run);
        }
        return runs;
    }

    /**
     * Divides bytes between batches, into parts of at most maxBytes. A larger batch is a part by itself. A trailing
     * partial batch is left out.
     *
     * @throws CorruptRecordException if the bytes are not v2 record batches
     */
    public static List<ByteBuffer> divide(ByteBuffer bytes, int maxBytes) {
        List<ByteBuffer> parts = new ArrayList<>();
        ByteBuffer rest = bytes.duplicate();
        int partStart = rest.position();
        for (ByteBuffer batch = first(rest); batch != null; batch = first(rest)) {
            int partSize = rest.position() - partStart;
            if (partSize > 0 && batch.remaining() > maxBytes - partSize) {
                parts.add(bytes.slice(partStart, partSize));
                partStart = rest.position();
            }
            rest.position(rest.position() + batch.remaining());
        }
        if (rest.position() > partStart) {
            parts.add(bytes.slice(partStart, rest.position() - partStart));
        }
        return parts;
    }

    /** Returns the size of the leading batches whose offsets are all below the given one. */
    public static int bytesBefore(ByteBuffer bytes, long offset) {
        ByteBuffer rest = bytes.duplicate();
        for (ByteBuffer batch = first(rest); batch != null && describe(batch).lastOffset < offset; batch = first(rest)) {
            rest.position(rest.position() + batch.remaining());
        }
        return rest.position() - bytes.position();
    }

    private static Run describe(ByteBuffer batch) {
        long baseOffset = batch.getLong(0);
        return new Run(batch, batch.getInt(LEADER_EPOCH), baseOffset, baseOffset + batch.getInt(LAST_OFFSET_DELTA),
                batch.getLong(MAX_TIMESTAMP), batch.getInt(RECORD_COUNT));
    }
}
