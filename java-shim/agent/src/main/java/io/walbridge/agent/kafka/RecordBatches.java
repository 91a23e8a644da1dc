// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.kafka;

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

    /** Returns the first batch, or null if it is incomplete. */
    public static ByteBuffer first(ByteBuffer bytes) {
        int at = bytes.position();
        if (bytes.remaining() < HEADER) {
            return null;
        }
        int size = LOG_OVERHEAD + bytes.getInt(at + LENGTH);
        check(bytes, at, size);
        return size > bytes.remaining() ? null : bytes.slice(at, size);
    }

    /**
     * Splits bytes at leader epoch changes, ignoring a trailing partial batch.
     *
     * @throws CorruptBatchException if the bytes are not v2 record batches
     */
    public static List<Run> split(ByteBuffer bytes) {
        List<Run> runs = new ArrayList<>(1);
        Run open = null;
        int openAt = 0;
        int at = bytes.position();
        while (bytes.limit() - at >= HEADER) {
            int size = LOG_OVERHEAD + bytes.getInt(at + LENGTH);
            check(bytes, at, size);
            if (size > bytes.limit() - at) {
                break;
            }
            if (open != null && open.leaderEpoch() != bytes.getInt(at + LEADER_EPOCH)) {
                runs.add(open);
                open = null;
            }
            if (open == null) {
                openAt = at;
                open = batch(bytes, at, size);
            } else {
                open = append(open, bytes.slice(openAt, at + size - openAt), batch(bytes, at, size));
            }
            at += size;
        }
        if (open != null) {
            runs.add(open);
        }
        return runs;
    }

    private static Run batch(ByteBuffer bytes, int at, int size) {
        long baseOffset = bytes.getLong(at);
        return new Run(bytes.slice(at, size), bytes.getInt(at + LEADER_EPOCH), baseOffset,
                baseOffset + bytes.getInt(at + LAST_OFFSET_DELTA), bytes.getLong(at + MAX_TIMESTAMP),
                bytes.getInt(at + RECORD_COUNT));
    }

    private static Run append(Run run, ByteBuffer both, Run batch) {
        return new Run(both, run.leaderEpoch(), run.baseOffset(), batch.lastOffset(),
                Math.max(run.maxTimestamp(), batch.maxTimestamp()), run.records() + batch.records());
    }

    private static void check(ByteBuffer bytes, int at, int size) {
        long baseOffset = bytes.getLong(at);
        byte magic = bytes.get(at + MAGIC);
        if (magic != MAGIC_V2) {
            throw new CorruptBatchException("record batch at offset " + baseOffset + " has format v" + magic
                    + "; only v2 (written since Kafka 0.11) can be stored");
        }
        if (size < HEADER) {
            throw new CorruptBatchException("record batch at offset " + baseOffset + " has an invalid size of " + size
                    + " bytes");
        }
    }

    static final class CorruptBatchException extends RuntimeException {
        private static final long serialVersionUID = 1L;

        CorruptBatchException(String message) {
            super(message);
        }
    }
}
