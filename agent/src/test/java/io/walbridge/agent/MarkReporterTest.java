// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.walbridge.agent.broker.MetadataLog;
import io.walbridge.proto.frame.v1.Mark;
import io.walbridge.proto.v1.BrokerProcess;
import org.apache.kafka.common.compress.Compression;
import org.apache.kafka.common.record.MemoryRecords;
import org.apache.kafka.common.record.SimpleRecord;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.channels.FileChannel;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.StandardOpenOption;
import java.util.HashMap;
import java.util.List;
import java.util.Map;

/** Tests the marks with batches that Kafka's own classes have written. Each batch has two records. */
class MarkReporterTest {
    @TempDir
    private Path logDirectory;

    private final Map<Long, Mark> written = new HashMap<>();
    private MetadataLog log;

    @BeforeEach
    void writeLog() throws IOException {
        Files.createDirectory(logDirectory.resolve("__cluster_metadata-0"));
        writeSegment(100, 200);
        writeSegment(200, 300);
        log = new MetadataLog(logDirectory);
    }

    @Test
    void findsTheBatchOfEveryOffset() throws IOException {
        Files.delete(file(100, "index"));
        for (long offset = 100; offset < 300; offset++) {
            assertEquals(written.get(offset), log.read(offset));
        }
    }

    @Test
    void aTrimmedBatchHasOnlyItsOffset() throws IOException {
        assertEquals(unknown(99), log.read(99));
    }

    @Test
    void noDamageGivesAnotherMark() throws IOException {
        byte[] intact = Files.readAllBytes(file(200, "log"));
        int batchSize = intact.length / 50;
        for (int position = 0; position < batchSize; position++) {
            byte[] damaged = intact.clone();
            damaged[position] ^= 0x40;
            Files.write(file(200, "log"), damaged);
            Mark mark = log.read(201);
            boolean isEpoch = position >= 12 && position < 16; // Kafka's CRC does not cover it, so the daemon does not compare it.
            assertTrue(isEpoch || mark.equals(unknown(201)), "byte " + position + " gives " + mark);
        }
    }

    @Test
    void reportsOnlyWhatTheBrokerHasApplied() {
        MarkReporter reporter = new MarkReporter(log);
        assertTrue(reporter.want(List.of(150L, 251L)));
        assertFalse(reporter.want(List.of(150L, 251L)));
        BrokerProcess.Builder process = BrokerProcess.newBuilder();
        reporter.addTo(process, 250);
        assertEquals(written.get(250L), process.getApplied());
        assertEquals(List.of(written.get(150L)), process.getFoundList());
    }

    @Test
    void anUnreadableLogIsNotTakenForATrimmedOne() {
        MarkReporter reporter = new MarkReporter(new MetadataLog(logDirectory.resolve("missing")));
        reporter.want(List.of(150L));
        BrokerProcess.Builder process = BrokerProcess.newBuilder();
        reporter.addTo(process, 250);
        assertEquals(BrokerProcess.getDefaultInstance(), process.build());
    }

    private static Mark unknown(long offset) {
        return Mark.newBuilder().setOffset(offset).build();
    }

    private Path file(long base, String suffix) {
        return logDirectory.resolve("__cluster_metadata-0").resolve("%020d.%s".formatted(base, suffix));
    }

    /** The index keeps its preallocated zeros, like that of an active segment. */
    private void writeSegment(long base, long end) throws IOException {
        ByteBuffer index = ByteBuffer.allocate(4096);
        try (FileChannel segment = FileChannel.open(file(base, "log"), StandardOpenOption.CREATE, StandardOpenOption.WRITE)) {
            for (long offset = base; offset < end; offset += 2) {
                SimpleRecord record = new SimpleRecord(1000 + offset, new byte[] {(byte) offset});
                ByteBuffer batch = MemoryRecords.withRecords(offset, Compression.NONE, 7, record, record).buffer();
                if (offset % 14 == 0) {
                    index.putInt((int) (offset + 1 - base)).putInt((int) segment.position());
                }
                Mark.Builder mark = Mark.newBuilder().setEpoch(7).setAppendTimeMs(1000 + offset).setCrc(batch.getInt(17));
                written.put(offset, mark.setOffset(offset).build());
                written.put(offset + 1, mark.setOffset(offset + 1).build());
                segment.write(batch);
            }
        }
        Files.write(file(base, "index"), index.array());
    }
}
