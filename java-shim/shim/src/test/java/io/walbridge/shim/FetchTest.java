// SPDX-License-Identifier: Apache-2.0
package io.walbridge.shim;

import static io.walbridge.shim.Fixture.assertThrowsWith;
import static org.junit.jupiter.api.Assertions.assertArrayEquals;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.fail;

import io.grpc.Status;
import io.walbridge.proto.v1.Durability;
import io.walbridge.proto.v1.SectionRange;
import org.apache.kafka.server.log.remote.storage.RemoteResourceNotFoundException;
import org.apache.kafka.server.log.remote.storage.RemoteStorageException;
import org.apache.kafka.server.log.remote.storage.RemoteWalLogSegmentMetadata;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;

import java.nio.ByteBuffer;
import java.util.List;
import java.util.concurrent.Executor;
import java.util.concurrent.Future;

class FetchTest extends DaemonTest {

    private static final int SIZE = 3_000_000;
    private static final Executor UNUSED = task -> fail("the shim needs no thread for a fetch");

    private final byte[] bytes = Fixture.bytes(SIZE);
    private RemoteWalLogSegmentMetadata segment;

    @BeforeEach
    void store() throws Exception {
        segment = copy(TestRecords.inMemory(bytes)).get(0);
    }

    @Test
    void oneCallFetchesSectionsOfSeveralCopies() throws Exception {
        var segments = Fixture.segments(2);
        var combined = Fixture.combined(segments).forRelay(List.of(List.of(1), List.of(1, 2)));
        var stored = Fixture.copied(segments, manager.copyLogSegmentData(combined,
                TestRecords.list(TestRecords.inMemory(new byte[] {9}), TestRecords.inMemory(new byte[] {1, 2, 3})), segments));
        assertEquals(Durability.DURABILITY_RELAY, daemon.lastHeader.getDurability());
        assertEquals(List.of(1, 2), daemon.lastHeader.getReaders(1).getIdsList());

        assertEquals(ByteBuffer.allocate(SIZE + 4).put(new byte[] {1, 2, 3}).put(bytes).put((byte) 9).flip(),
                manager.fetchLogSegments(List.of(stored.get(1), segment, stored.get(0)), UNUSED).get());
        assertEquals(2, daemon.lastFetch.getLocationsCount());
        assertArrayEquals(new byte[] {2, 3}, fetch(stored.get(1), 1, 99));
        assertEquals(0, manager.fetchLogSegments(List.of(), UNUSED).get().remaining());
    }

    /** The daemon needs them to find a section that GC has moved. */
    @Test
    void requestForOneSegmentHasItsPartitionAndOffsets() throws Exception {
        fetch(segment, 0, 0);
        SectionRange section = daemon.lastFetch.getSections(0);
        assertEquals(segment.topicIdPartition().topicId(), ProtoMapping.uuid(section.getTopicId()));
        assertEquals(segment.startOffset(), section.getBaseOffset());
        assertEquals(segment.endOffset(), section.getLastOffset());
    }

    @Test
    void longResponseIsAnError() {
        daemon.faults.longByOne = true;
        assertFails("longer than the requested sections");
    }

    @Test
    void daemonCrashIsAnError() {
        daemon.faults.die = true;
        daemon.faults.from = 3;
        assertFails("UNAVAILABLE");
    }

    @Test
    void propagatesAMidStreamError() {
        daemon.faults.status = FakeDaemon.error(Status.Code.DATA_LOSS, "CHECKSUM", "zone a: object x");
        daemon.faults.from = 2;
        assertFails("DATA_LOSS (CHECKSUM): zone a: object x");
    }

    @Test
    void timesOutIfTheDaemonHangs() {
        configure("fetch.timeout.ms", 500);
        daemon.faults.hang = true;
        daemon.faults.from = 2;
        assertFails("DEADLINE_EXCEEDED");
    }

    @Test
    void reportsAMissingObject() {
        daemon.copies.clear();
        assertThrowsWith(RemoteResourceNotFoundException.class, "NOT_FOUND (NOT_FOUND): no such object", () -> fetch(segment));
    }

    @Test
    void rejectsASegmentThatWasNotCopied() {
        assertThrowsWith(RemoteStorageException.class, "it has not been copied", () -> fetch(Fixture.segments(1).get(0)));
    }

    @Test
    void cancellingTheResultCancelsTheCall() throws Exception {
        daemon.faults.hang = true;
        Future<ByteBuffer> result = manager.fetchLogSegments(List.of(segment), UNUSED);
        while (daemon.lastFetch == null) {
            Thread.sleep(1);
        }
        result.cancel(true);
        assertCancelled();
    }

    private void assertFails(String how) {
        assertThrowsWith(RemoteStorageException.class, how, () -> manager.fetchLogSegment(segment, 0, SIZE));
    }
}
