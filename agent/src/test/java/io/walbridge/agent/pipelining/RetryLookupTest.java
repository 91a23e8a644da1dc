// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.pipelining;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.walbridge.agent.broker.RecordBatches;
import io.walbridge.agent.hook.StockKafka;
import io.walbridge.agent.hook.Stubs;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.compress.Compression;
import org.apache.kafka.common.record.FileRecords;
import org.apache.kafka.common.record.MemoryRecords;
import org.apache.kafka.common.record.SimpleRecord;
import org.apache.kafka.common.utils.Time;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.AutoClose;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

import java.io.Closeable;
import java.io.File;
import java.io.IOException;
import java.lang.reflect.Method;
import java.net.URLClassLoader;
import java.nio.ByteBuffer;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Optional;

/** The test stands in for a UnifiedLog, with Kafka's real segments, indexes, producer state and snapshots. */
class ForgottenBatchesTest {
    private static final long PRODUCER = 7;
    private static final short EPOCH = 3;
    private static final int RECORDS_PER_BATCH = 2;
    @AutoClose
    private static final URLClassLoader KAFKA = StockKafka.loaderForRequests();

    @TempDir
    private File directory;
    private final List<Object> segments = new ArrayList<>();
    /** What the scan sees of the segments. It counts their reads. */
    private final List<Object> observedSegments = new ArrayList<>();
    private ForgottenBatches forgotten;
    private Object log;
    private Object producers;
    private long endOffset;
    private int reads;
    private boolean isDiskBroken;

    /** A batch of a producer, and the offset that it has in the log. */
    private record Batch(long producer, short epoch, int sequence, long offset) {
        MemoryRecords records(int valueBytes) {
            SimpleRecord record = new SimpleRecord(offset, new byte[valueBytes]);
            return MemoryRecords.withIdempotentRecords(offset, Compression.NONE, producer, epoch, sequence, 0, record, record);
        }
    }

    @BeforeEach
    void createLog() throws Exception {
        forgotten = new ForgottenBatches(new ForgottenBatchHooks(KAFKA));
        log = Stubs.withAnswers(KAFKA.loadClass("kafka.log.UnifiedLog"), Map.of(
                "producerStateManager", arguments -> producers,
                "logSegments", arguments -> observedSegments,
                "toString", arguments -> "the log"));
        producers = newProducerState();
        roll();
    }

    @AfterEach
    void closeSegments() throws IOException {
        for (Object segment : segments) {
            ((Closeable) segment).close();
        }
    }

    /** The sequence numbers wrap around nowhere, between two batches, and within a batch. */
    @ParameterizedTest
    @ValueSource(ints = {0, Integer.MAX_VALUE - 5, Integer.MAX_VALUE - 6})
    void kafkaRecognizesTheSameFiveBatchesAsBeforeARestart(int firstSequence) throws Exception {
        List<Batch> batches = new ArrayList<>();
        for (int i = 0; i < 6; i++) {
            batches.add(append(PRODUCER, (firstSequence + i * RECORDS_PER_BATCH) & Integer.MAX_VALUE));
            appendOthers(100);
            if (i % 2 == 1) {
                roll();
            }
        }
        restart();
        assertFalse(isRemembered(batches.get(4)), "Kafka has fixed KAFKA-9199");
        for (Batch batch : batches.subList(1, 6)) {
            assertTrue(retry(batch), batch.toString());
        }
        assertFalse(retry(batches.get(0)));
    }

    @Test
    void batchesThatAreNoRetriesCauseNoReading() throws Exception {
        append(PRODUCER, 0);
        Batch last = append(PRODUCER, 2);
        restart();
        assertTrue(retry(last));
        assertFalse(retry(new Batch(PRODUCER, EPOCH, 4, -1)));
        assertFalse(retry(new Batch(PRODUCER, EPOCH, 100, -1)));
        assertFalse(retry(new Batch(PRODUCER, (short) (EPOCH + 1), 0, -1)));
        assertFalse(retry(new Batch(PRODUCER + 1, EPOCH, 0, -1)));
        forgotten.beforeAppend(log, new Batch(PRODUCER, EPOCH, 0, 0).records(1), origin("REPLICATION"));
        assertEquals(0, reads);
    }

    @Test
    void aScanStopsAtTheRetryAndContinuesForAnEarlierOne() throws Exception {
        Batch early = append(PRODUCER, 0);
        append(PRODUCER, 2);
        appendOthers(1000);
        Batch late = append(PRODUCER + 1, 0);
        append(PRODUCER + 1, 2);
        restart();
        assertTrue(retry(late));
        assertTrue(reads < 100, reads + " reads");
        assertTrue(retry(early));
        assertEquals(1004, reads);
    }

    /** The client sends old sequence numbers under producer ids from before the restart, under new ids, and under new epochs. */
    @Test
    void oldSequenceNumbersInALoopCauseABoundedAmountOfReading() throws Exception {
        Batch tooFar = append(PRODUCER, 0);
        append(PRODUCER, 2);
        appendOthers(2 * ForgottenBatches.MAX_HEADERS);
        for (long producer = 100; producer < 150; producer++) {
            append(producer, 1000);
        }
        Batch bystander = append(PRODUCER + 1, 0);
        append(PRODUCER + 1, 2);
        restart();

        for (long producer = 100; producer < 200; producer++) {
            assertFalse(retry(new Batch(producer, EPOCH, 998, -1)));
            for (short epoch = EPOCH + 1; epoch < EPOCH + 4; epoch++) {
                append(new Batch(producer, epoch, 1000, endOffset), 1);
                assertFalse(retry(new Batch(producer, epoch, 998, -1)));
            }
        }
        assertFalse(retry(tooFar));
        assertTrue(retry(bystander));
        assertEquals(ForgottenBatches.MAX_HEADERS, reads);
    }

    @Test
    void aTruncationAllowsAnotherScan() throws Exception {
        Batch first = append(PRODUCER, 0);
        append(PRODUCER, 2);
        restart();
        assertTrue(retry(first));
        loadSnapshot();
        assertFalse(isRemembered(first));
        assertTrue(retry(first));
    }

    /** After its entry had expired, the producer started again. Its next batch has the sequence numbers of an earlier one. */
    @Test
    void aBatchOfAnExpiredEntryIsNotRemembered() throws Exception {
        Batch expired = append(PRODUCER, 12);
        producers = newProducerState();
        append(PRODUCER, 10);
        restart();
        assertFalse(retry(new Batch(PRODUCER, EPOCH, 8, -1)));
        assertEquals(2, reads);
        assertFalse(isRemembered(expired));
    }

    @Test
    void aBatchOfAnEarlierEpochIsNotRemembered() throws Exception {
        append(new Batch(PRODUCER, (short) (EPOCH - 1), 0, endOffset), 1);
        append(PRODUCER, 2);
        restart();
        assertFalse(retry(new Batch(PRODUCER, EPOCH, 0, 0)));
    }

    @Test
    void aScanCrossesTheGapsThatCompactionLeaves() throws Exception {
        Batch first = append(PRODUCER, 0);
        endOffset += 10;
        roll();
        endOffset += 10;
        roll();
        endOffset += 10;
        append(new Batch(PRODUCER, EPOCH, 2, endOffset), 100_000);
        restart();
        assertTrue(retry(first));
    }

    @Test
    void aReadErrorEndsTheScanAndLeavesTheAnswerToKafka() throws Exception {
        Batch first = append(PRODUCER, 0);
        append(PRODUCER, 2);
        restart();
        isDiskBroken = true;
        assertFalse(retry(first));
        assertFalse(retry(first));
        assertEquals(1, reads);
    }

    /** Returns whether Kafka finds the batch as a duplicate when a client sends it. */
    private boolean retry(Batch batch) throws Exception {
        forgotten.beforeAppend(log, batch.records(1), origin("CLIENT"));
        return isRemembered(batch);
    }

    private boolean isRemembered(Batch batch) throws Exception {
        Optional<?> duplicate = Optional.empty();
        Object entry = ((Optional<?>) call(producers, "lastEntry", batch.producer)).orElse(null);
        if (entry != null) {
            duplicate = (Optional<?>) call(entry, "findDuplicateBatch", batch.records(1).firstBatch());
        }
        if (duplicate.isPresent()) {
            int lastSequence = batch.records(1).firstBatch().lastSequence();
            Object expected = type("BatchMetadata").getConstructors()[0].newInstance(lastSequence, batch.offset + 1, 1, batch.offset);
            assertEquals(expected, duplicate.get());
        }
        return duplicate.isPresent();
    }

    private Batch append(long producer, int sequence) throws Exception {
        Batch batch = new Batch(producer, EPOCH, sequence, endOffset);
        append(batch, 1);
        return batch;
    }

    private void append(Batch batch, int valueBytes) throws Exception {
        MemoryRecords records = batch.records(valueBytes);
        write(records);
        Object update = call(producers, "prepareUpdate", batch.producer, origin("REPLICATION"));
        call(update, "append", records.firstBatch(), Optional.empty());
        call(producers, "update", update);
    }

    /** Appends batches of producers without idempotence. */
    private void appendOthers(int count) throws Exception {
        for (int i = 0; i < count; i++) {
            write(MemoryRecords.withRecords(endOffset, Compression.NONE, new SimpleRecord(0, new byte[10])));
        }
    }

    private void write(MemoryRecords records) throws Exception {
        long lastOffset = records.firstBatch().lastOffset();
        call(segments.get(segments.size() - 1), "append", lastOffset, records);
        endOffset = lastOffset + 1;
    }

    /** Replaces the producer state with that of its snapshot. */
    private void restart() throws Exception {
        call(producers, "updateMapEndOffset", endOffset);
        call(producers, "takeSnapshot");
        loadSnapshot();
    }

    private void loadSnapshot() throws Exception {
        call(producers, "updateMapEndOffset", endOffset + 1); // Kafka reloads only a state that does not end where the log ends.
        call(producers, "truncateAndReload", 0L, endOffset, 0L);
        forgotten.onSnapshotLoaded(producers, endOffset);
    }

    private Object newProducerState() throws Exception {
        Object config = type("ProducerStateManagerConfig").getConstructors()[0].newInstance(Integer.MAX_VALUE, false);
        return type("ProducerStateManager").getConstructors()[0].newInstance(new TopicPartition("t", 0), directory, 0, config, Time.SYSTEM);
    }

    private void roll() throws Exception {
        Object config = type("LogConfig").getConstructor(Map.class).newInstance(Map.of("segment.index.bytes", "65536"));
        Object segment = method(type("LogSegment"), "open", 6).invoke(null, directory, endOffset, config, Time.SYSTEM, 0, false);
        segments.add(segment);
        FileRecords file = (FileRecords) call(segment, "log");
        Object observedFile = Stubs.withAnswers(FileRecords.class,
                Map.of("readInto", arguments -> read(file, (ByteBuffer) arguments[0], (int) arguments[1])));
        observedSegments.add(Stubs.withAnswers(type("LogSegment"), Map.of(
                "log", arguments -> observedFile,
                "baseOffset", arguments -> call(segment, "baseOffset"),
                "size", arguments -> call(segment, "size"),
                "offsetIndex", arguments -> call(segment, "offsetIndex"))));
    }

    private Object read(FileRecords file, ByteBuffer buffer, int position) throws IOException {
        reads++;
        assertEquals(RecordBatches.HEADER_SIZE, buffer.remaining());
        if (isDiskBroken) {
            throw new IOException("injected");
        }
        file.readInto(buffer, position);
        return null;
    }

    private static Class<?> type(String name) throws ClassNotFoundException {
        return KAFKA.loadClass("org.apache.kafka.storage.internals.log." + name);
    }

    private static Object origin(String name) throws ReflectiveOperationException {
        return type("AppendOrigin").getField(name).get(null);
    }

    private static Object call(Object target, String name, Object... arguments) throws ReflectiveOperationException {
        return method(target.getClass(), name, arguments.length).invoke(target, arguments);
    }

    private static Method method(Class<?> type, String name, int parameters) throws NoSuchMethodException {
        for (Method method : type.getMethods()) {
            if (method.getName().equals(name) && method.getParameterCount() == parameters) {
                return method;
            }
        }
        throw new NoSuchMethodException(name);
    }
}
