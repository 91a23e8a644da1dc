// SPDX-License-Identifier: Apache-2.0
package io.walbridge.shim;

import static io.walbridge.shim.Fixture.assertThrowsWith;
import static io.walbridge.shim.TestRecords.inMemory;
import static org.junit.jupiter.api.Assertions.assertArrayEquals;
import static org.junit.jupiter.api.Assertions.assertDoesNotThrow;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import com.google.protobuf.ByteString;
import io.walbridge.proto.frame.v1.Entry;
import io.walbridge.proto.frame.v1.EpochStart;
import io.walbridge.proto.v1.CopyHeader;
import org.apache.kafka.server.log.remote.storage.RemoteLogSegmentState;
import org.apache.kafka.server.log.remote.storage.RemoteStorageException;
import org.junit.jupiter.api.Test;

import java.nio.ByteBuffer;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.StandardOpenOption;
import java.util.Arrays;
import java.util.Collections;
import java.util.List;
import java.util.concurrent.atomic.AtomicLong;
import java.util.stream.IntStream;

class CopyTest extends DaemonTest {

    @Test
    void headerStatesWhetherAnybodyWaits() throws Exception {
        var segments = Fixture.segments(1);
        var records = TestRecords.list(inMemory(Fixture.bytes(10)));
        manager.copyLogSegmentData(Fixture.combined(segments), records, segments);
        assertFalse(daemon.lastHeader.getBackground());
        manager.copyLogSegmentData(Fixture.combined(segments).inBackground(), records, segments);
        assertTrue(daemon.lastHeader.getBackground());
    }

    @Test
    void copiedSectionsCanBeFetched() throws Exception {
        byte[] memory = Fixture.bytes(1_000_003);
        byte[] file = Fixture.bytes(700_001);
        byte[] tiny = Fixture.bytes(1);
        var segments = Fixture.segments(3);
        var combined = Fixture.combined(segments);
        var update = manager.copyLogSegmentData(combined, TestRecords.list(inMemory(memory),
                inFile(file), inMemory(tiny)), segments);

        assertEquals(combined.combinedSegmentId(), update.combinedSegmentId());
        assertEquals(RemoteLogSegmentState.COPY_SEGMENT_FINISHED, update.state());
        var copied = Fixture.copied(segments, update);
        assertEquals(FakeDaemon.FIRST_POSITION, copied.get(0).startFilePosition());
        assertEquals(copied.get(0).endFilePosition() + 1, copied.get(1).startFilePosition());
        assertArrayEquals(memory, fetch(copied.get(0)));
        assertArrayEquals(file, fetch(copied.get(1), 0, file.length - 1));
        assertArrayEquals(tiny, fetch(copied.get(2), 0, 0));
        assertArrayEquals(new byte[] {file[500], file[501]}, fetch(copied.get(1), 500, 501));
    }

    @Test
    void headerCarriesRestoreMetadata() throws Exception {
        var segment = copy(inMemory(new byte[9])).get(0);
        assertEquals(Entry.newBuilder()
                .setTopicId(ProtoMapping.bytes(segment.topicIdPartition().topicId()))
                .setTopic("orders")
                .setPartition(0)
                .setSegmentId(ProtoMapping.bytes(segment.remoteLogSegmentId().id()))
                .setRestorable(true)
                .setBrokerEpoch(42)
                .setLeaderEpoch(5)
                .addLineage(EpochStart.newBuilder().setEpoch(0).setStartOffset(0))
                .addLineage(EpochStart.newBuilder().setEpoch(5).setStartOffset(90))
                .setBaseOffset(100)
                .setLastOffset(200)
                .setMaxTimestampMs(1_700_000_000_000L)
                .setLogStartOffset(7)
                .setHighWatermark(95)
                .setLogDirId(ProtoMapping.bytes(segment.logDirId()))
                .setSegmentBytes(1 << 30)
                .setLength(9)
                .build(), daemon.lastHeader.getEntries(0));
    }

    @Test
    void kipMethodWritesUnrestorableEntries() throws Exception {
        byte[] bytes = Fixture.bytes(5000);
        assertArrayEquals(bytes, fetch(copyWithKipMethod(inMemory(bytes)), 0, 4999));
        Entry entry = daemon.lastHeader.getEntries(0);
        assertFalse(entry.getRestorable());
        assertEquals("orders", entry.getTopic());
        assertEquals(0, entry.getLineageCount());
    }

    @Test
    void smallSectionsShareChunks() throws Exception {
        Object[] records = new Object[1000];
        for (int i = 0; i < records.length; i++) {
            records[i] = inMemory(Fixture.bytes(300 + i % 7));
        }
        var copied = copy(records);
        assertTrue(daemon.chunks.get() <= records.length * 306 / (256 << 10) + 1, "chunks: " + daemon.chunks);
        for (int i : new int[] {0, 217, 999}) {
            assertArrayEquals(Fixture.bytes(300 + i % 7), fetch(copied.get(i)));
        }
    }

    @Test
    void fileThatShrinksIsNotStored() throws Exception {
        Object records = inFile(Fixture.bytes(600_000));
        Files.write(log(), Fixture.bytes(599_999));
        assertThrowsWith(RemoteStorageException.class, "1 bytes short", () -> copyWithKipMethod(records));
        assertTrue(daemon.copies.isEmpty());
    }

    @Test
    void copiesSlicesOfFileRecords() throws Exception {
        byte[] memory = Fixture.bytes(10_000);
        byte[] file = Fixture.bytes(20_000);
        Object slice = TestRecords.slice(inFile(file), 500, 7_000);
        var copied = copy(slice, inMemory(memory), slice);

        assertEquals(memory.length + 2 * 7_000, daemon.chunkBytes.get());
        byte[] part = Arrays.copyOfRange(file, 500, 7_500);
        assertArrayEquals(part, fetch(copied.get(0)));
        assertArrayEquals(memory, fetch(copied.get(1)));
        assertArrayEquals(part, fetch(copied.get(2)));
    }

    @Test
    void bytesAppendedDuringTheCopyAreNotPartOfIt() throws Exception {
        byte[] bytes = Fixture.bytes(1000);
        Object records = inFile(bytes);
        Files.write(log(), new byte[500], StandardOpenOption.APPEND);
        assertArrayEquals(bytes, fetch(copy(records).get(0)));
    }

    @Test
    void rejectsAMismatchedResponse() throws Exception {
        daemon.faults.wrongLocation = true;
        assertThrowsWith(RemoteStorageException.class, "stored 9 bytes of section 0, not 10", this::copySmall);
    }

    @Test
    void rejectsAnEmptyResponse() {
        daemon.faults.editCopyResponse = response -> response.clear();
        assertThrowsWith(RemoteStorageException.class, "the response does not match the request", this::copySmall);
    }

    @Test
    void rejectsAnOversizedLocation() {
        daemon.faults.editCopyResponse = response -> response.setLocation(ByteString.copyFrom(new byte[4096]));
        assertThrowsWith(RemoteStorageException.class, "a location of 4096 bytes", this::copySmall);
    }

    @Test
    void rejectsInconsistentArguments() throws Exception {
        var segments = Fixture.segments(2);
        var combined = Fixture.combined(segments);
        Object some = inMemory(new byte[10]);
        for (var records : List.of(TestRecords.list(some), TestRecords.list(some, inMemory(new byte[0])),
                TestRecords.list(some, "records"))) {
            assertThrows(IllegalArgumentException.class, () -> manager.copyLogSegmentData(combined, records));
        }
        assertThrows(IllegalArgumentException.class, () -> manager.copyLogSegmentData(combined,
                TestRecords.list(some, some), List.of(segments.get(1), segments.get(0))));
    }

    @Test
    void rejectsAnOversizedHeader() throws Exception {
        Object[] records = Collections.nCopies(60_000, inMemory(new byte[10])).toArray();
        assertThrowsWith(IllegalArgumentException.class, "more than the limit", () -> copy(records));
    }

    @Test
    void appliesFlowControl() throws Exception {
        daemon.faults.dontRead = true;
        AtomicLong read = new AtomicLong();
        byte[] chunk = new byte[256 * 1024];
        Section endless = new Section() {
            @Override
            public int sizeInBytes() {
                return 1 << 30;
            }

            @Override
            public ByteBuffer read(int position, int length) {
                read.addAndGet(length);
                return ByteBuffer.wrap(chunk, 0, length);
            }
        };
        var header = CopyHeader.newBuilder()
                .addEntries(Entry.newBuilder().setLength(1 << 30)).build();
        var config = new GrpcRemoteWalStorageManagerConfig(Fixture.settings(daemon.socket, "copy.timeout.ms", 1000));
        try (var client = new WalClient(config)) {
            assertThrowsWith(RemoteStorageException.class, "DEADLINE_EXCEEDED", () -> client.copy(header, List.of(endless)));
        }
        assertTrue(read.get() < 4 << 20, "read of the log: " + read);
    }

    /** Surefire gives this JVM 160 MB. */
    @Test
    void memoryDoesNotGrowWithTheCopy() throws Exception {
        daemon.faults.discard = true;
        int size = 512 << 20;
        assertTrue(Runtime.getRuntime().maxMemory() < size, "this test needs a small heap");
        var copied = copyWithKipMethod(TestRecords.sparse(log(), size));
        assertEquals(size, copied.endFilePosition() - copied.startFilePosition() + 1);
        assertTrue(daemon.chunks.get() >= size / (256 * 1024));
    }

    @Test
    void supportsConcurrentCopies() throws Exception {
        IntStream.range(100_000, 100_032).parallel().forEach(size -> {
            var copied = assertDoesNotThrow(() -> copy(inMemory(Fixture.bytes(size)))).get(0);
            assertEquals(FakeDaemon.FIRST_POSITION + size - 1, copied.endFilePosition());
        });
    }

    private Path log() {
        return dir.resolve("0.log");
    }

    private Object inFile(byte[] bytes) throws Exception {
        return TestRecords.inFile(Files.write(log(), bytes));
    }
}
