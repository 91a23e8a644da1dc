// SPDX-License-Identifier: Apache-2.0
package io.walbridge.shim;

import static io.walbridge.shim.Fixture.assertThrowsWith;
import static org.junit.jupiter.api.Assertions.assertArrayEquals;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertInstanceOf;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;
import static org.junit.jupiter.api.Assertions.fail;

import com.google.protobuf.ByteString;
import com.google.protobuf.UnsafeByteOperations;
import io.grpc.Status;
import io.walbridge.proto.v1.Durability;
import io.walbridge.proto.v1.EntryLocation;
import io.walbridge.proto.v1.EntryRange;
import io.walbridge.proto.v1.ListCombinedSegmentsRequest;
import org.apache.kafka.server.log.remote.storage.RemoteResourceNotFoundException;
import org.apache.kafka.server.log.remote.storage.RemoteStorageException;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;

import java.io.ByteArrayOutputStream;
import java.io.IOException;
import java.io.InputStream;
import java.nio.ByteBuffer;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.concurrent.Executor;
import java.util.concurrent.Future;

class FetchTest extends DaemonTest {

    private static final ByteString EXTENT = ByteString.copyFromUtf8("extent");
    private static final int SIZE = 3_000_000;
    private static final EntryRange WHOLE = range(0, SIZE, 0, SIZE - 1);

    private final byte[] bytes = Fixture.bytes(SIZE);

    @BeforeEach
    void store() {
        daemon.extents.put(EXTENT, ByteString.copyFrom(bytes));
    }

    @Test
    void relayCopiesAreFetchedThroughTheRelay() throws Exception {
        var segments = Fixture.segments(2);
        var combined = Fixture.combined(segments).forRelay(List.of(List.of(1), List.of(1, 2)));
        var stored = Fixture.copied(segments, manager.copyLogSegmentData(combined,
                TestRecords.list(TestRecords.inMemory(bytes), TestRecords.inMemory(new byte[] {1, 2, 3})), segments));
        assertEquals(Durability.DURABILITY_RELAY, daemon.lastHeader.getDurability());
        assertEquals(List.of(1, 2), daemon.lastHeader.getReaders(1).getIdsList());
        Executor unused = task -> fail("the shim needs no thread for the relay's copies");
        assertEquals(ByteBuffer.allocate(SIZE + 3).put(new byte[] {1, 2, 3}).put(bytes).flip(),
                manager.fetchLogSegments(List.of(stored.get(1), stored.get(0)), unused).get());
        assertArrayEquals(new byte[] {2, 3}, fetch(stored.get(1), 1, 99));
        assertEquals(0, manager.fetchLogSegments(List.of(), unused).get().remaining());
    }

    @Test
    void otherCopiesAreFetchedOneByOneOnTheExecutor() throws Exception {
        var segments = Fixture.segments(2);
        var stored = Fixture.copied(segments, manager.copyLogSegmentData(Fixture.combined(segments),
                TestRecords.list(TestRecords.inMemory(bytes), TestRecords.inMemory(new byte[] {1, 2, 3})), segments));
        List<Runnable> tasks = new ArrayList<>();
        Future<ByteBuffer> batches = manager.fetchLogSegments(stored, tasks::add);
        assertEquals(1, tasks.size());
        tasks.get(0).run();
        assertEquals(ByteBuffer.allocate(SIZE + 3).put(bytes).put(new byte[] {1, 2, 3}).flip(), batches.get());
    }

    @Test
    void wrongChecksumIsAnError() throws Exception {
        daemon.faults.wrongCrc = true;
        daemon.faults.from = 1;
        assertFails("CRC-32C mismatch", 10_000);
    }

    @Test
    void wrongChecksumOfTheFirstChunkFailsTheFetch() {
        daemon.faults.wrongCrc = true;
        assertThrowsWith(RemoteStorageException.class, "CRC-32C mismatch", () -> client.fetch(EXTENT, WHOLE));
    }

    @Test
    void shortResponseIsAnError() throws Exception {
        daemon.faults.shortByOne = true;
        assertFails("1 bytes short", SIZE - 1);
    }

    @Test
    void longResponseIsAnError() throws Exception {
        daemon.faults.longByOne = true;
        assertFails("longer than the requested range", SIZE);
    }

    @Test
    void daemonCrashIsAnError() throws Exception {
        daemon.faults.die = true;
        daemon.faults.from = 3;
        assertFails("UNAVAILABLE", 30_000);
    }

    @Test
    void propagatesAMidStreamError() throws Exception {
        daemon.faults.status = FakeDaemon.error(Status.Code.DATA_LOSS, "CHECKSUM", "zone a: object x");
        daemon.faults.from = 2;
        assertFails("DATA_LOSS (CHECKSUM): zone a: object x", 20_000);
    }

    @Test
    void timesOutIfTheDaemonHangs() throws Exception {
        configure("fetch.timeout.ms", 500);
        daemon.faults.hang = true;
        daemon.faults.from = 2;
        assertFails("DEADLINE_EXCEEDED", 20_000);
    }

    @Test
    void notFoundFailsBeforeThereIsAStream() {
        assertThrowsWith(RemoteResourceNotFoundException.class, "NOT_FOUND (NOT_FOUND): no such object",
                () -> client.fetch(ByteString.copyFromUtf8("other"), WHOLE));
    }

    @Test
    void closeCancelsAtOnce() throws Exception {
        InputStream stream = client.fetch(EXTENT, WHOLE);
        assertEquals(bytes[0] & 0xff, stream.read());
        stream.close();
        assertCancelled();
        assertThrows(IOException.class, stream::read);
        stream.close();
        assertTrue(daemon.bytesSent.get() < SIZE, "sent: " + daemon.bytesSent);
    }

    @Test
    void abandonedStreamTimesOut() throws Exception {
        configure("fetch.timeout.ms", 3_000);
        client.status(Duration.ofSeconds(30)); // Connect before the deadline starts.
        InputStream stream = client.fetch(EXTENT, WHOLE);
        assertCancelled();
        assertThrowsWith(IOException.class, "DEADLINE_EXCEEDED", stream::readAllBytes);
    }

    @Test
    void slowReaderAppliesBackpressure() throws Exception {
        int size = 32 << 20;
        daemon.extents.put(EXTENT, UnsafeByteOperations.unsafeWrap(new byte[size]));
        daemon.faults.chunkBytes = 256 * 1024;
        try (InputStream stream = client.fetch(EXTENT, range(0, size, 0, size))) {
            stream.read();
            long sent = settled();
            assertTrue(sent < 8 << 20, "bytes sent to a stalled reader: " + sent);
            assertEquals(size - 1, stream.skip(size));
        }
    }

    @Test
    void rejectsInvalidRanges() {
        for (EntryRange range : List.of(range(0, 10, -1, 5), range(0, 10, 6, 5), range(0, 10, 10, 20))) {
            assertThrows(IllegalArgumentException.class, () -> client.fetch(EXTENT, range));
        }
    }

    @Test
    void listAndStatus() throws Exception {
        List<ByteString> extents = new ArrayList<>();
        client.list(ListCombinedSegmentsRequest.getDefaultInstance(), Duration.ofSeconds(30),
                frame -> extents.add(frame.getExtent()));
        assertEquals(List.of(EXTENT), extents);
        assertTrue(client.status(Duration.ofSeconds(30)).getHealthy());
    }

    /** The error may surface early, because it discards buffered chunks. */
    private void assertFails(String how, int bytesBefore) throws Exception {
        ByteArrayOutputStream got = new ByteArrayOutputStream();
        RemoteStorageException failure;
        try (InputStream stream = client.fetch(EXTENT, WHOLE)) {
            IOException e = assertThrows(IOException.class, () -> stream.transferTo(got));
            failure = assertInstanceOf(RemoteStorageException.class, e.getCause());
            assertThrows(IOException.class, stream::read, "a read after the error must not return EOF");
        } catch (RemoteStorageException e) {
            failure = e;
        }
        assertTrue(failure.getMessage().contains(how), failure.getMessage());
        assertTrue(got.size() <= bytesBefore, got.size() + " bytes before the error");
        assertArrayEquals(Arrays.copyOf(bytes, got.size()), got.toByteArray());
    }

    /** Returns the bytes sent, once the count is stable for 200 ms. */
    private long settled() throws InterruptedException {
        long before = -1;
        while (before != daemon.bytesSent.get()) {
            before = daemon.bytesSent.get();
            Thread.sleep(200);
        }
        return before;
    }

    private static EntryRange range(int position, int length, long start, long end) {
        return EntryRange.newBuilder()
                .setEntry(EntryLocation.newBuilder().setPosition(position).setLength(length))
                .setStartPosition(start).setEndPosition(end).build();
    }
}
