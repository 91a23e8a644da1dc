// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.retention;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertTrue;

import com.google.protobuf.ByteString;
import io.walbridge.agent.kafka.FakeBroker;
import io.walbridge.agent.kafka.FakeBroker.FakePartition;
import io.walbridge.agent.kafka.LeaderPartition;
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
class PinTrackerTest {
    private static final long NONE = -1;

    private final FakeBroker broker = new FakeBroker();
    private final FakePartition partition = broker.create("t", 0);
    private PinTracker pins = new PinTracker();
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
        assertEquals(Optional.empty(), pins.report());
        store(100, 10);
        assertTrue(pins.report().isPresent());
    }

    @Test
    void pinsFollowTheLogStart() {
        store(100, 10);
        store(200, 20);
        assertOldestPin(10);
        partition.tier(99);
        assertOldestPin(10);
        partition.tier(100);
        assertOldestPin(20);
        partition.tier(200);
        assertOldestPin(NONE);
    }

    /** An object may be opened long before it is written. */
    @Test
    void pinsByObjectCreationTime() {
        store(100, 10);
        store(200, 7);
        partition.tier(100);
        assertOldestPin(7);
    }

    /** The daemon restarts with its clock an hour behind. */
    @Test
    void ordersByIncarnationBeforeTime() {
        store(100, 100);
        pins.pin(partition.leader(), 200, extent(2, 40));
        assertOldestPin(100);
        partition.tier(100);
        assertOldestPin(40);
    }

    /** The new leader may fail before it has uploaded the log. */
    @Test
    void reassignedPartitionStaysPinnedForItsRetention() {
        store(100, 10);
        partition.follow(2);
        advance(Duration.ofMinutes(59));
        assertOldestPin(10);
        advance(Duration.ofMinutes(2));
        assertOldestPin(NONE);
    }

    @Test
    void ignoresTheLogStartOfAFollower() {
        store(100, 10);
        partition.follow(2);
        partition.tier(100);
        assertOldestPin(10);
    }

    @Test
    void infiniteRetentionNeverExpires() {
        partition.retentionMs = Long.MAX_VALUE;
        store(100, 10);
        assertOldestPin(10);
        partition.follow(2);
        advance(Duration.ofDays(30));
        assertOldestPin(10);
    }

    @Test
    void infiniteRetentionSurvivesAnImmediateRestart() throws IOException {
        partition.retentionMs = Long.MAX_VALUE;
        store(100, 10);
        assertOldestPin(10);
        partition.follow(2);
        restart(pins.serialize());
        assertOldestPin(10);
    }

    /** The upload has started but is not yet passed to update. */
    @Test
    void regainingLeadershipResetsTheRetention() {
        store(100, 10);
        partition.follow(2);
        advance(Duration.ofMinutes(59));
        partition.lead(3);
        begin(100);
        now += PinTracker.MAX_ELAPSED.toNanos();
        pins.update(List.of(), broker, now);
        assertOldestPin(10);
    }

    @Test
    void longPauseDoesNotExpirePins() {
        store(100, 10);
        partition.follow(2);
        now += Duration.ofDays(30).toNanos();
        assertOldestPin(10);
        advance(Duration.ofMinutes(58));
        assertOldestPin(10);
    }

    @Test
    void pinsSurviveRestarts() throws IOException {
        store(100, 10);
        partition.follow(2);
        for (int i = 0; i < 5; i++) {
            advance(Duration.ofMinutes(10));
            restart(pins.serialize());
            assertOldestPin(10);
        }
        advance(Duration.ofMinutes(20));
        assertOldestPin(NONE);
    }

    /** The broker crashes and loses the log's disk; the pin file is a few seconds old. */
    @Test
    void pinsUploadsMissingFromAStalePinFile() throws IOException {
        store(100, 10);
        partition.tier(100);
        assertOldestPin(NONE);
        byte[] written = pins.serialize();
        store(200, 10);
        partition.follow(2);
        restart(written);
        assertOldestPin(10);
    }

    @Test
    void boundsTheOpenEndOnceTheLogIsKnown() throws IOException {
        partition.append(new Random(1), 1000);
        long end = partition.end();
        store(end, 10);
        pins.recordProgress(upload);
        restart(pins.serialize());
        begin(pins.resumeAt(partition.leader(), end));
        assertEquals(end, upload.walEnd());
        assertOldestPin(10);
        partition.tier(end);
        assertOldestPin(NONE);
    }

    /** Records uploaded after the last write of the pins are uploaded again. */
    @Test
    void resumesAtThePinnedEnd() throws IOException {
        store(100, 10);
        pins.recordProgress(upload);
        byte[] written = pins.serialize();
        store(200, 20);
        restart(written);
        assertEquals(100, pins.resumeAt(partition.leader(), 200));
        pins = new PinTracker();
        assertEquals(0, pins.resumeAt(partition.leader(), 200));
    }

    /** The log was truncated and rewritten while it was replicated, and those uploads are not pinned. */
    @Test
    void resumesBeforeReplicatedUploads() {
        store(100, 10);
        pins.recordProgress(upload);
        pins.beginReplicated(partition.id(), 60);
        assertEquals(60, pins.resumeAt(partition.leader(), 200));
    }

    @Test
    void deletedTopicExpiresAfterAGracePeriod() {
        store(100, 10);
        partition.follow(2);
        for (int i = 0; i < 3; i++) { // A broker can lack metadata for a while.
            broker.deletedTopics.add(partition.id().topicId());
            advance(Duration.ofMinutes(9));
            assertOldestPin(10);
            broker.deletedTopics.clear();
            advance(Duration.ofMinutes(1));
        }
        broker.deletedTopics.add(partition.id().topicId());
        advance(PinTracker.DELETION_GRACE.plusMinutes(1));
        assertOldestPin(NONE);
    }

    /** Kafka then deletes the tiered segments, which leaves the local log as the only copy. */
    @Test
    void detectsDisabledTieredStorage() {
        store(100, 10);
        partition.tier(80);
        assertOldestPin(10);
        assertFalse(pins.needsReupload(partition.leader()));
        partition.tier(50);
        assertTrue(pins.needsReupload(partition.leader()));
        assertEquals(50, pins.resumeAt(partition.leader(), 100));
    }

    @Test
    void unrecognizedExtentMakesThePinsUnknown() {
        store(100, 10);
        pins.pin(partition.leader(), 200, Optional.of(new CustomMetadata(new byte[] {2, 0, 0, 0, 0})));
        assertEquals(Optional.empty(), pins.report());
        store(300, 30);
        partition.tier(200);
        assertOldestPin(30);
    }

    /** After a disk replacement, GC must retain the windows that precede the tracked ones. */
    @Test
    void reportsTheFirstTrackedWindow() {
        store(100, 10);
        store(200, 9);
        partition.tier(200);
        store(300, 20);
        assertOldestPin(20);
        assertEquals(9, minute(pins.report().orElseThrow().getFirstExtent()));
    }

    /** After an outage at startup, other partitions may upload before a log is recovered. */
    @Test
    void otherUploadsDoNotAdvanceTheRecoveryStart() throws IOException {
        FakePartition unknown = broker.create("unknown", 0);
        unknown.lead(1);
        List<LeaderPartition> logs = List.of(unknown.leader());
        assertEquals(ByteString.EMPTY, pins.recoveryStart(logs));
        store(100, 10);
        assertEquals(ByteString.EMPTY, pins.recoveryStart(logs), "the broker may have crashed before writing its pins");
        restart(pins.serialize());
        assertEquals(10, minute(pins.recoveryStart(logs)));
        store(200, 20);
        assertEquals(10, minute(pins.recoveryStart(logs)));
        pins.recoveryStart(List.of());
        assertEquals(10, minute(pins.recoveryStart(logs)), "a log that gets its leader late");
        unknown.hadDurableAcks = true;
        restart(pins.serialize());
        assertEquals(ByteString.EMPTY, pins.recoveryStart(logs), "a log that the previous process did not recover");
    }

    private record Upload(LeaderPartition leader, long walEnd) implements PinTracker.Upload {
        @Override
        public boolean replicated() {
            return false;
        }
    }

    private void begin(long offset) {
        pins.begin(partition.leader(), offset);
        upload = new Upload(partition.leader(), offset);
    }

    /** Records an upload up to the offset, in the given window. */
    private void store(long to, long minute) {
        pins.pin(upload.leader(), to, extent(1, minute));
        upload = new Upload(upload.leader(), to);
    }

    private static Optional<CustomMetadata> extent(int incarnation, long minute) {
        return Optional.of(new CustomMetadata(Extents.in(incarnation, minute)));
    }

    private void restart(byte[] written) throws IOException {
        pins = new PinTracker();
        pins.deserialize(written);
        now = System.nanoTime();
    }

    private void advance(Duration time) {
        for (long left = time.toSeconds(); left > 0; left -= 10) {
            now += Duration.ofSeconds(10).toNanos();
            pins.update(List.of(upload), broker, now);
        }
    }

    private void assertOldestPin(long minute) {
        pins.update(List.of(upload), broker, now);
        RetentionPins report = pins.report().orElseThrow();
        assertEquals(minute, report.getOldestExtent().isEmpty() ? NONE : minute(report.getOldestExtent()));
    }

    private static long minute(ByteString extent) {
        return Extents.minute(extent.toByteArray());
    }
}
