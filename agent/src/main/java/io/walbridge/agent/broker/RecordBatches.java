// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.broker;

import org.apache.kafka.common.errors.CorruptRecordException;

import java.nio.ByteBuffer;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import java.util.NavigableMap;
import java.util.zip.CRC32;
import java.util.zip.CRC32C;

/**
 * Finds the record batches in a log's bytes. It parses the batch headers itself, because Kafka's record classes moved in 4.3. No
 * method changes the position of its argument, and the buffers that they return share its content.
 */
public final class RecordBatches {
    /** The size of a batch's header, in bytes. */
    public static final int HEADER_SIZE = 61;

    // The positions of the fields in a batch's header, in bytes. See "Record Batch" in Kafka's documentation.
    private static final int BASE_OFFSET = 0;
    private static final int LENGTH = 8;
    private static final int LEADER_EPOCH = 12;
    private static final int MAGIC = 16;
    private static final int CRC = 17;
    private static final int ATTRIBUTES = 21;
    private static final int LAST_OFFSET_DELTA = 23;
    private static final int MAX_TIMESTAMP = 35;
    private static final int PRODUCER_ID = 43;
    private static final int PRODUCER_EPOCH = 51;
    private static final int BASE_SEQUENCE = 53;
    private static final int RECORD_COUNT = 57;
    /** The position of the CRC-32 in a message of the formats v0 and v1. It covers everything from the magic byte on. */
    private static final int OLD_FORMAT_CRC = 12;

    /** The size of the base offset and the length field, which the length does not include. */
    public static final int LOG_OVERHEAD = 12;
    /** The size of an empty message of format v0. No batch or message is smaller. */
    public static final int MIN_ENTRY_SIZE = 26;
    /** The attribute with which the cleaner marks a batch whose tombstones or marker it will remove. */
    private static final int DELETE_HORIZON_FLAG = 1 << 6;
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
     * The header of one batch. Its sequence numbers wrap around from Integer.MAX_VALUE to 0.
     *
     * @param size of the whole batch, in bytes
     * @param maxTimestamp in Unix milliseconds, or -1
     * @param crc the CRC-32C of everything from the attributes to the batch's end
     */
    public record Header(long baseOffset, int lastOffsetDelta, int size, int leaderEpoch, long maxTimestamp, long producerId,
                         short producerEpoch, int baseSequence, int crc) {
        public long lastOffset() {
            return baseOffset + lastOffsetDelta;
        }

        /** It is false for a producer without idempotence, and for a transaction marker. */
        public boolean hasSequence() {
            return producerId >= 0 && baseSequence >= 0;
        }

        public int lastSequence() {
            return wrap(baseSequence + lastOffsetDelta);
        }

        /** Returns the base sequence of the producer's next batch. */
        public int nextSequence() {
            return wrap(lastSequence() + 1);
        }

        /** Whether this batch starts before a sequence number, by less than half of their range. */
        public boolean precedes(int sequence) {
            int distance = wrap(sequence - baseSequence);
            return distance > 0 && distance <= Integer.MAX_VALUE / 2;
        }

        private static int wrap(int sequence) {
            return sequence & Integer.MAX_VALUE;
        }
    }

    /**
     * Returns the header of the first batch. The bytes need not have the rest of that batch.
     *
     * @throws CorruptRecordException if it is not a v2 record batch
     * @throws IndexOutOfBoundsException if the header is incomplete
     */
    public static Header header(ByteBuffer bytes) {
        int start = bytes.position();
        return new Header(bytes.getLong(start + BASE_OFFSET), bytes.getInt(start + LAST_OFFSET_DELTA), sizeOfFirst(bytes),
                bytes.getInt(start + LEADER_EPOCH), bytes.getLong(start + MAX_TIMESTAMP), bytes.getLong(start + PRODUCER_ID),
                bytes.getShort(start + PRODUCER_EPOCH), bytes.getInt(start + BASE_SEQUENCE), bytes.getInt(start + CRC));
    }

    /**
     * Whether the first batch, which must be complete, has the size and the checksum of another batch. The max timestamps may
     * differ, because a broker sets that field for a topic with LogAppendTime.
     */
    public static boolean hasContentOf(ByteBuffer bytes, Header other) {
        ByteBuffer batch = first(bytes);
        CRC32C crc = new CRC32C();
        crc.update(batch.slice(ATTRIBUTES, MAX_TIMESTAMP - ATTRIBUTES));
        crc.update(ByteBuffer.allocate(Long.BYTES).putLong(0, other.maxTimestamp()));
        crc.update(batch.slice(PRODUCER_ID, batch.remaining() - PRODUCER_ID));
        return batch.remaining() == other.size() && (int) crc.getValue() == other.crc();
    }

    /**
     * Returns the first batch, or null if it is incomplete.
     *
     * @throws CorruptRecordException if it is not a v2 record batch
     */
    public static ByteBuffer first(ByteBuffer bytes) {
        if (bytes.remaining() < HEADER_SIZE) {
            return null;
        }
        int size = sizeOfFirst(bytes);
        return size > bytes.remaining() ? null : bytes.slice(bytes.position(), size);
    }

    private static int sizeOfFirst(ByteBuffer bytes) {
        int start = bytes.position();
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
        return size;
    }

    /**
     * Returns the last offset of the leading messages in the formats v0 and v1, or -1 if there are none. A message counts only if it is
     * complete and intact, so that a damaged v2 batch cannot pass for one.
     */
    public static long lastOffsetInOldFormat(ByteBuffer bytes) {
        long lastOffset = -1;
        int start = bytes.position();
        while (bytes.limit() - start > MAGIC && bytes.get(start + MAGIC) < MAGIC_V2) {
            int size = LOG_OVERHEAD + bytes.getInt(start + LENGTH);
            if (size <= MAGIC || size > bytes.limit() - start) {
                break;
            }
            CRC32 crc = new CRC32();
            crc.update(bytes.slice(start + MAGIC, size - MAGIC));
            if ((int) crc.getValue() != bytes.getInt(start + OLD_FORMAT_CRC)) {
                break;
            }
            lastOffset = bytes.getLong(start + BASE_OFFSET); // A compressed message has the offset of the last one that it wraps.
            start += size;
        }
        return lastOffset;
    }

    /** Returns the number of records in a result of {@link #first}. */
    public static int recordCount(ByteBuffer batch) {
        return batch.getInt(RECORD_COUNT);
    }

    /** Whether Kafka's cleaner has changed a result of {@link #first}. */
    public static boolean isCleaned(ByteBuffer batch) {
        return recordCount(batch) <= batch.getInt(LAST_OFFSET_DELTA) || (batch.getShort(ATTRIBUTES) & DELETE_HORIZON_FLAG) != 0;
    }

    /** Whether an entry of a segment file, which has at least MIN_ENTRY_SIZE bytes, is a batch and not a message in an old format. */
    public static boolean isV2(ByteBuffer entry) {
        return entry.get(MAGIC) == MAGIC_V2 && entry.remaining() >= HEADER_SIZE;
    }

    /** Returns the last offset of such an entry. */
    public static long lastOffsetOfEntry(ByteBuffer entry) {
        return entry.getLong(BASE_OFFSET) + (isV2(entry) ? entry.getInt(LAST_OFFSET_DELTA) : 0);
    }

    /** Returns a batch without records, timestamps or a producer, as the cleaner also leaves them. */
    public static byte[] empty(long baseOffset, long lastOffset, int leaderEpoch) {
        ByteBuffer batch = ByteBuffer.allocate(HEADER_SIZE);
        Arrays.fill(batch.array(), (byte) -1);
        batch.putLong(BASE_OFFSET, baseOffset)
                .putInt(LENGTH, HEADER_SIZE - LOG_OVERHEAD)
                .putInt(LEADER_EPOCH, leaderEpoch)
                .put(MAGIC, MAGIC_V2)
                .putShort(ATTRIBUTES, (short) 0)
                .putInt(LAST_OFFSET_DELTA, Math.toIntExact(lastOffset - baseOffset))
                .putInt(RECORD_COUNT, 0);
        CRC32C crc = new CRC32C();
        crc.update(batch.array(), ATTRIBUTES, HEADER_SIZE - ATTRIBUTES);
        return batch.putInt(CRC, (int) crc.getValue()).array();
    }

    /** Returns the leader epoch of an offset, or 0 if the offset precedes the history. */
    public static int epochOf(long offset, NavigableMap<Integer, Long> history) {
        for (Map.Entry<Integer, Long> epoch : history.descendingMap().entrySet()) {
            if (epoch.getValue() <= offset) {
                return epoch.getKey();
            }
        }
        return 0;
    }

    /**
     * Returns the complete batches that start below an offset.
     *
     * @throws CorruptRecordException if they are not v2 record batches
     */
    public static ByteBuffer below(long offset, ByteBuffer bytes) {
        ByteBuffer rest = bytes.slice();
        for (ByteBuffer batch = first(rest); batch != null && batch.getLong(BASE_OFFSET) < offset; batch = first(rest)) {
            rest.position(rest.position() + batch.remaining());
        }
        return rest.flip();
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
