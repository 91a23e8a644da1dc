// SPDX-License-Identifier: Apache-2.0
package io.walbridge.simulator.check;

import io.walbridge.simulator.cluster.KafkaNode;
import io.walbridge.simulator.workload.History;
import io.walbridge.simulator.workload.SentRecord;
import org.apache.kafka.common.TopicPartition;

import java.io.ByteArrayOutputStream;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.EnumSet;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;

/** The content of one replica, parsed from its segment files without Kafka's classes. Batches are uncompressed. */
final class PartitionLog {
    // Positions in a record batch.
    private static final int LENGTH = 8;
    private static final int LENGTH_END = 12;
    private static final int ATTRIBUTES = 21;
    private static final int LAST_OFFSET_DELTA = 23;
    private static final int PRODUCER_ID = 43;
    private static final int RECORD_COUNT = 57;
    private static final int RECORDS = 61;

    private static final int TRANSACTIONAL_FLAG = 0x10;
    private static final int CONTROL_FLAG = 0x20;
    private static final short COMMIT_MARKER = 1;

    private final List<History.Received> records = new ArrayList<>();
    /** By offset, for the records of transactions. */
    private final Map<Long, SentRecord.TransactionState> outcomes = new HashMap<>();
    /** The offsets in each producer's open transaction. */
    private final Map<Long, List<Long>> openTransactions = new HashMap<>();
    private boolean hasEmptyBatch;
    private long endOffset;
    private long firstGap = Long.MAX_VALUE;
    private long endOfLastGap;

    PartitionLog(ByteBuffer batches) {
        int position = 0;
        while (position < batches.limit()) {
            int size = LENGTH_END + batches.getInt(position + LENGTH);
            parseBatch(batches.slice(position, size));
            position += size;
        }
    }

    /** Returns the batches of a replica, from the one that has the start offset. */
    static ByteBuffer read(KafkaNode broker, TopicPartition partition, long startOffset) throws IOException {
        ByteArrayOutputStream bytes = new ByteArrayOutputStream();
        for (Path segment : broker.segmentsOf(partition)) {
            bytes.writeBytes(Files.readAllBytes(segment));
        }
        return skipTo(ByteBuffer.wrap(bytes.toByteArray()), startOffset);
    }

    /** Returns the batches from the one that has the start offset. */
    static ByteBuffer skipTo(ByteBuffer log, long startOffset) {
        ByteBuffer batches = log.slice();
        while (batches.hasRemaining() && batches.getLong(0) + batches.getInt(LAST_OFFSET_DELTA) < startOffset) {
            batches = batches.position(LENGTH_END + batches.getInt(LENGTH)).slice();
        }
        return batches;
    }

    /** Returns the records that a consumer with this isolation level must receive. */
    List<History.Received> records(boolean isReadCommitted) {
        Set<SentRecord.TransactionState> hidden = isReadCommitted ? EnumSet.of(SentRecord.TransactionState.OPEN, SentRecord.TransactionState.ABORTED) : Set.of();
        return records.stream().filter(record -> !hidden.contains(outcomeAt(record.offset()))).toList();
    }

    long endOffset() {
        return endOffset;
    }

    /** Returns the offset up to which the batches cover every offset from 0 on. */
    long contiguousEnd() {
        return Math.min(firstGap, endOffset);
    }

    /** Returns the offset from which the batches cover every offset. */
    long endOfLastGap() {
        return endOfLastGap;
    }

    boolean hasEmptyBatch() {
        return hasEmptyBatch;
    }

    boolean hasOpenTransaction() {
        return !openTransactions.isEmpty();
    }

    SentRecord.TransactionState outcomeAt(long offset) {
        return outcomes.getOrDefault(offset, SentRecord.TransactionState.NO_TRANSACTION);
    }

    private void parseBatch(ByteBuffer batch) {
        short attributes = batch.getShort(ATTRIBUTES);
        long producerId = batch.getLong(PRODUCER_ID);
        if (batch.getLong(0) != endOffset) {
            firstGap = Math.min(firstGap, endOffset);
            endOfLastGap = batch.getLong(0);
        }
        endOffset = batch.getLong(0) + batch.getInt(LAST_OFFSET_DELTA) + 1;
        hasEmptyBatch |= batch.getInt(RECORD_COUNT) == 0;
        batch.position(RECORDS);
        for (int i = 0; i < batch.getInt(RECORD_COUNT); i++) {
            int length = (int) readVarint(batch);
            int end = batch.position() + length;
            batch.get(); // The attributes.
            readVarint(batch); // The timestamp delta.
            long offset = batch.getLong(0) + readVarint(batch);
            if ((attributes & CONTROL_FLAG) != 0) {
                readVarint(batch); // The length of the key.
                batch.getShort(); // The marker's version.
                endTransaction(producerId, batch.getShort() == COMMIT_MARKER);
            } else {
                skipField(batch); // The key.
                records.add(new History.Received(offset, readId(batch)));
                if ((attributes & TRANSACTIONAL_FLAG) != 0) {
                    outcomes.put(offset, SentRecord.TransactionState.OPEN);
                    openTransactions.computeIfAbsent(producerId, any -> new ArrayList<>()).add(offset);
                }
            }
            batch.position(end);
        }
    }

    /** Reads the start of a record's value, or the only header of a tombstone. */
    private static int readId(ByteBuffer batch) {
        boolean isTombstone = readVarint(batch) < 0;
        if (isTombstone) {
            readVarint(batch); // The number of headers.
            skipField(batch); // The header's name.
            readVarint(batch); // The length of the header's value.
        }
        return batch.getInt();
    }

    /** Skips a length, which is -1 for null, and the bytes after it. */
    private static void skipField(ByteBuffer batch) {
        int length = (int) readVarint(batch);
        batch.position(batch.position() + Math.max(0, length));
    }

    private void endTransaction(long producerId, boolean isCommitted) {
        for (long offset : openTransactions.getOrDefault(producerId, List.of())) {
            outcomes.put(offset, isCommitted ? SentRecord.TransactionState.COMMITTED : SentRecord.TransactionState.ABORTED);
        }
        openTransactions.remove(producerId);
    }

    /** Reads a zigzag-encoded number. */
    private static long readVarint(ByteBuffer buffer) {
        long value = 0;
        for (int shift = 0; ; shift += 7) {
            byte next = buffer.get();
            value |= (next & 0x7fL) << shift;
            if (next >= 0) {
                return value >>> 1 ^ -(value & 1);
            }
        }
    }
}
