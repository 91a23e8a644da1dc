// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.broker;

import org.apache.kafka.common.errors.CorruptRecordException;

import java.nio.ByteBuffer;
import java.util.ArrayList;
import java.util.List;

/**
 * Finds the record batches in a log's bytes. It parses the batch headers itself, because Kafka's record classes moved in 4.3. No
 * method changes the position of its argument, and the buffers that they return share its content.
 */
public final class RecordBatches {
    // The positions of the fields in a batch's header, in bytes. See "Record Batch" in Kafka's documentation.
    private static final int BASE_OFFSET = 0;
    private static final int LENGTH = 8;
    private static final int LEADER_EPOCH = 12;
    private static final int MAGIC = 16;
    private static final int LAST_OFFSET_DELTA = 23;
    private static final int MAX_TIMESTAMP = 35;
    private static final int RECORD_COUNT = 57;

    /** The size of the base offset and the length field, which the length does not include. */
    private static final int LOG_OVERHEAD = 12;
    private static final int HEADER_SIZE = 61;
    /** The only batch format that has the header above. */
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
        int start = bytes.position();
        if (bytes.remaining() < HEADER_SIZE) {
            return null;
        }
        int size = LOG_OVERHEAD + bytes.getInt(start + LENGTH);
        long baseOffset = bytes.getLong(start + BASE_OFFSET);
        byte magic = bytes.get(start + MAGIC);
        if (magic != MAGIC_V2) {
            throw new CorruptRecordException("record batch at offset " + baseOffset + " has format v" + magic
                    + "; only v2 (written since Kafka 0.11) can be stored");
        }
        if (size < HEADER_SIZE) {
            throw new CorruptRecordException("record batch at offset " + baseOffset + " has an invalid size of " + size
                    + " bytes");
        }
        return size > bytes.remaining() ? null : bytes.slice(start, size);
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
        int runStart = bytes.position();
        ByteBuffer rest = bytes.duplicate();
        for (ByteBuffer batch = first(rest); batch != null; batch = first(rest)) {
            Run next = describe(batch);
            int batchStart = rest.position();
            rest.position(batchStart + batch.remaining());
            int last = runs.size() - 1;
            if (last >= 0 && runs.get(last).leaderEpoch == next.leaderEpoch) {
                ByteBuffer joinedBytes = bytes.slice(runStart, rest.position() - runStart);
                runs.set(last, join(runs.get(last), next, joinedBytes));
            } else {
                runStart = batchStart;
                runs.add(next);
            }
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
        for (ByteBuffer batch = first(rest); batch != null; batch = first(rest)) {
            if (describe(batch).lastOffset >= offset) {
                break;
            }
            rest.position(rest.position() + batch.remaining());
        }
        return rest.position() - bytes.position();
    }

    /** Returns the run that consists of a single batch. */
    private static Run describe(ByteBuffer batch) {
        long baseOffset = batch.getLong(BASE_OFFSET);
        long lastOffset = baseOffset + batch.getInt(LAST_OFFSET_DELTA);
        return new Run(batch, batch.getInt(LEADER_EPOCH), baseOffset, lastOffset, batch.getLong(MAX_TIMESTAMP), recordCount(batch));
    }

    /** Merges two adjacent runs of the same leader epoch, given the bytes of both. */
    private static Run join(Run earlier, Run later, ByteBuffer bytes) {
        long maxTimestamp = Math.max(earlier.maxTimestamp, later.maxTimestamp);
        return new Run(bytes, earlier.leaderEpoch, earlier.baseOffset, later.lastOffset, maxTimestamp, earlier.records + later.records);
    }
}
