// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.retention;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertTrue;

import com.google.protobuf.ByteString;
import io.walbridge.agent.kafka.FakeBroker;
import io.walbridge.agent.kafka.FakeBroker.FakePartition;
import io.walbridge.agent.kafka.LedPartition;
import io.walbridge.proto.v1.RetentionPins;
import org.apache.kafka.server.log.remote.storage.RemoteLogSegmentMetadata.CustomMetadata;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;

import java.io.IOException;
import java.time.Duration;
import java.util.List;
import java.util.Optional;
import java.util.Random;

/** Scenarios that could release a pin too early. Tiered storage advances the first required offset. */
class NeededObjectsTest {
    private static final long NONE = -1;

    private final FakeBroker broker = new FakeBroker();
    private final FakePartition partition = broker.create("t", 0);
    private NeededObjects needed = new NeededObjects();
    private Upload upload;
    private long now = System.nanoTime();

    @BeforeEach
    void lead() {
        partition.retentionMs = Duration.ofHours(1).toMillis();
        partition.lead(1);
        begin(0);
    }

    @Test
    void pinsAreUnknownBeforeTheFirstUpload() {
        assertEquals(Optional.empty(), needed.report());
        store(100, 10);
        assertTrue(needed.report().isPresent());
    }

    @Test
    void pinsFollowTheLogStart() {
        store(100, 10);
        store(200, 20);
        assertNeeds(10);
        partition.tier(99);
        assertNeeds(10);
        partition.tier(100);
        assertNeeds(20);
        partition.tier(200);
        assertNeeds(NONE);
    }

    /** An object may be opened long before it is written. */
    @Test
    void pinsByObjectCreationTime() {
        store(100, 10);
        store(200, 7);
        partition.tier(100);
        assertNeeds(7);
    }

    /** The daemon restarts with its clock an hour behind. */
    @Test
    void ordersByIncarnationBeforeTime() {
        store(100, 100);
        needed.stored(partition.led(), 200, extent(2, 40));
        assertNeeds(100);
        partition.tier(100);
        assertNeeds(40);
    }

    /** The new leader may fail before it has uploaded the log. */
    @Test
    void reassignedPartitionStaysPinnedForItsRetention() {
        store(100, 10);
        partition.follow(2);
        pass(Duration.ofMinutes(59));
        assertNeeds(10);
        pass(Duration.ofMinutes(2));
        assertNeeds(NONE);
    }

    @Test
    void ignoresTheLogStartOfAFollower() {
        store(100, 10);
        partition.follow(2);
        partition.tier(100);
        assertNeeds(10);
    }

    @Test
    void infiniteRetentionNeverExpires() {
        partition.retentionMs = Long.MAX_VALUE;
        store(100, 10);
        assertNeeds(10);
        partition.follow(2);
        pass(Duration.ofDays(30));
        assertNeeds(10);
    }

    @Test
    void infiniteRetentionSurvivesAnImmediateRestart() throws IOException {
        partition.retentionMs = Long.MAX_VALUE;
        store(100, 10);
        assertNeeds(10);
        partition.follow(2);
        restart(needed.write());
        assertNeeds(10);
    }

    /** The upload has started but is not yet passed to update. */
    @Test
    void regainingLeadershipResetsTheRetention() {
        store(100, 10);
        partition.follow(2);
        pass(Duration.ofMinutes(59));
        partition.lead(3);
        begin(100);
        now += NeededObjects.LONGEST_STEP.toNanos();
        needed.update(List.of(), broker, now);
        assertNeeds(10);
    }

    @Test
    void longPauseDoesNotExpirePins() {
        store(100, 10);
        partition.follow(2);
        now += Duration.ofDays(30).toNanos();
        assertNeeds(10);
        pass(Duration.ofMinutes(58));
        assertNeeds(10);
    }

    @Test
    void pinsSurviveRestarts() throws IOException {
        store(100, 10);
        partition.follow(2);
        for (int i = 0; i < 5; i++) {
            pass(Duration.ofMinutes(10));
            restart(needed.write());
            assertNeeds(10);
        }
        pass(Duration.ofMinutes(20));
        assertNeeds(NONE);
    }

    /** The broker crashes and loses the log's disk; the pin file is a few seconds old. */
    @Test
    void pinsUploadsMissingFromAStalePinFile() throws IOException {
        store(100, 10);
        partition.tier(100);
        assertNeeds(NONE);
        byte[] written = needed.write();
        store(200, 10);
        partition.follow(2);
        restart(written);
        assertNeeds(10);
    }

    @Test
    void boundsTheOpenEndOnceTheLogIsKnown() throws IOException {
        partition.append(new Random(1), 1000);
        long end = partition.end();
        store(end, 10);
        needed.reached(upload);
        restart(needed.write());
        begin(needed.resumeAt(partition.led(), end));
        assertEquals(end, upload.walEnd());
        assertNeeds(10);
        partition.tier(end);
        assertNeeds(NONE);
    }

    /** Records uploaded after the last write of the pins are uploaded again. */
    @Test
    void resumesAtThePinnedEnd() throws IOException {
        store(100, 10);
        needed.reached(upload);
        byte[] written = needed.write();
        store(200, 20);
        restart(written);
        assertEquals(100, needed.resumeAt(partition.led(), 200));
        needed = new NeededObjects();
        assertEquals(0, needed.resumeAt(partition.led(), 200));
    }

    /** The log was truncated and rewritten while it was replicated, and those uploads are not pinned. */
    @Test
    void resumesBeforeReplicatedUploads() {
        store(100, 10);
        needed.reached(upload);
        needed.beginReplicated(partition.id(), 60);
        assertEquals(60, needed.resumeAt(partition.led(), 200));
    }

    @Test
    void deletedTopicExpiresAfterAGracePeriod() {
        store(100, 10);
        partition.follow(2);
        for (int i = 0; i < 3; i++) { // A broker can lack metadata for a while.
            broker.deletedTopics.add(partition.id().topicId());
            pass(Duration.ofMinutes(9));
            assertNeeds(10);
            broker.deletedTopics.clear();
            pass(Duration.ofMinutes(1));
        }
        broker.deletedTopics.add(partition.id().topicId());
        pass(NeededObjects.DELETED.plusMinutes(1));
        assertNeeds(NONE);
    }

    /** Kafka then deletes the tiered segments, which leaves the local log as the only copy. */
    @Test
    void detectsDisabledTieredStorage() {
        store(100, 10);
        partition.tier(80);
        assertNeeds(10);
        assertFalse(needed.lacks(partition.led()));
        partition.tier(50);
        assertTrue(needed.lacks(partition.led()));
        assertEquals(50, needed.resumeAt(partition.led(), 100));
    }

    @Test
    void unrecognizedExtentMakesThePinsUnknown() {
        store(100, 10);
        needed.stored(partition.led(), 200, Optional.of(new CustomMetadata(new byte[] {2, 0, 0, 0, 0})));
        assertEquals(Optional.empty(), needed.report());
        store(300, 30);
        partition.tier(200);
        assertNeeds(30);
    }

    /** After a disk replacement, GC must retain the windows that precede the tracked ones. */
    @Test
    void reportsTheFirstTrackedWindow() {
        store(100, 10);
        store(200, 9);
        partition.tier(200);
        store(300, 20);
        assertNeeds(20);
        assertEquals(9, minute(needed.report().orElseThrow().getFirstExtent()));
    }

    /** After an outage at startup, other partitions may upload before a log is recovered. */
    @Test
    void otherUploadsDoNotAdvanceTheRecoveryStart() throws IOException {
        FakePartition unknown = broker.create("unknown", 0);
        unknown.lead(1);
        List<LedPartition> logs = List.of(unknown.led());
        assertEquals(ByteString.EMPTY, needed.beyond(logs));
        store(100, 10);
        assertEquals(ByteString.EMPTY, needed.beyond(logs), "the broker may have crashed before writing its pins");
        restart(needed.write());
        assertEquals(10, minute(needed.beyond(logs)));
        store(200, 20);
        assertEquals(10, minute(needed.beyond(logs)));
        needed.beyond(List.of());
        assertEquals(10, minute(needed.beyond(logs)), "a log that gets its leader late");
        unknown.hadDurableAcks = true;
        restart(needed.write());
        assertEquals(ByteString.EMPTY, needed.beyond(logs), "a log that the previous process did not recover");
    }

    private record Upload(LedPartition led, long walEnd) implements NeededObjects.Upload {
        @Override
        public boolean replicated() {
            return false;
        }
    }

    private void begin(long offset) {
        needed.begin(partition.led(), offset);
        upload = new Upload(partition.led(), offset);
    }

    /** Records an upload up to the offset, in the given window. */
    private void store(long to, long minute) {
        needed.stored(upload.led(), to, extent(1, minute));
        upload = new Upload(upload.led(), to);
    }

    private static Optional<CustomMetadata> extent(int incarnation, long minute) {
        return Optional.of(new CustomMetadata(Extents.in(incarnation, minute)));
    }

    private void restart(byte[] written) throws IOException {
        needed = new NeededObjects();
        needed.read(written);
        now = System.nanoTime();
    }

    private void pass(Duration time) {
        for (long left = time.toSeconds(); left > 0; left -= 10) {
            now += Duration.ofSeconds(10).toNanos();
            needed.update(List.of(upload), broker, now);
        }
    }

    private void assertNeeds(long minute) {
        needed.update(List.of(upload), broker, now);
        RetentionPins report = needed.report().orElseThrow();
        assertEquals(minute, report.getOldestExtent().isEmpty() ? NONE : minute(report.getOldestExtent()));
    }

    private static long minute(ByteString extent) {
        return Extents.minute(extent.toByteArray());
    }
}
