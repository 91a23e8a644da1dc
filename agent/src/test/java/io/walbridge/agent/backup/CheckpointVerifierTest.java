// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.backup;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertSame;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.walbridge.agent.broker.FakeBroker;
import io.walbridge.agent.broker.FakeBroker.FakePartition;
import io.walbridge.agent.broker.LeaderPartition;
import io.walbridge.agent.checkpoint.CheckpointVerifier;
import io.walbridge.agent.checkpoint.ResumePoint;
import io.walbridge.agent.checkpoint.Sections;
import io.walbridge.agent.checkpoint.UploadPosition;
import io.walbridge.agent.checkpoint.UploadPositions;
import io.walbridge.agent.upload.DirtyPartitions;
import io.walbridge.agent.upload.FakeStorage;
import io.walbridge.agent.worker.LogThrottle;
import org.apache.kafka.common.TopicIdPartition;
import org.apache.kafka.common.Uuid;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;

import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.Random;
import java.util.TreeMap;
import java.util.concurrent.atomic.AtomicLong;
import java.util.regex.Pattern;

class CheckpointVerifierTest {
    private final FakeStorage storage = new FakeStorage();
    private final FakeBroker broker = new FakeBroker();
    private final FakePartition partition = broker.create("t", 0);
    private final CheckpointVerifier verifier =
            new CheckpointVerifier(storage, Runnable::run, new LogThrottle(Duration.ofDays(1)));

    @BeforeEach
    void lead() {
        partition.lead(1);
    }

    @Test
    void staysUnverifiedDuringAnOutage() {
        storage.down = true;
        UploadPosition end = end(partition.id(), 1, 10);
        verifier.add(end);
        ResumePoint resumePoint = verifier.get(partition.id());
        for (int i = 0; i < 5; i++) {
            verifier.check(partition.leader(), resumePoint);
            assertFalse(resumePoint.isValid() || resumePoint.isInvalid());
        }
        assertEquals(List.of(end), verifier.positions());
    }

    @Test
    void missingSectionIsInvalid() {
        ResumePoint resumePoint = checked();
        assertTrue(resumePoint.isInvalid());
        assertNull(verifier.get(partition.id()));
        assertEquals(List.of(), verifier.positions());
        assertEquals(1, verifier.invalidCount());
    }

    /** GC deletes the last section once the log no longer has its records. */
    @Test
    void missingExpiredSectionIsValid() {
        while (partition.end() < 10) {
            partition.append(new Random(1), 10);
        }
        partition.deleteRecords(10);
        ResumePoint resumePoint = checked();
        assertTrue(resumePoint.isValid());
        assertSame(resumePoint, verifier.get(partition.id()));
    }

    /** Verifies a resume point whose section is missing. */
    private ResumePoint checked() {
        verifier.add(end(partition.id(), 1, 10));
        ResumePoint resumePoint = verifier.get(partition.id());
        verifier.check(partition.leader(), resumePoint);
        return resumePoint;
    }

    @Test
    void staysUnverifiedAfterALeaderChange() {
        verifier.add(end(partition.id(), 1, 10));
        ResumePoint resumePoint = verifier.get(partition.id());
        LeaderPartition leader = partition.leader();
        partition.follow(2);
        verifier.check(leader, resumePoint);
        assertFalse(resumePoint.isValid() || resumePoint.isInvalid());
    }

    /** Log directories may have checkpoints of different ages. */
    @Test
    void keepsTheLatestPosition() {
        UploadPosition latest = end(partition.id(), 3, 20);
        for (UploadPosition end : List.of(end(partition.id(), 2, 30), latest, end(partition.id(), 3, 10))) {
            verifier.add(end);
        }
        assertEquals(List.of(latest), verifier.positions());
    }

    @Test
    void ignoresAnotherTopicId() {
        verifier.add(end(new TopicIdPartition(Uuid.randomUuid(), 0, "t"), 1, 10));
        assertNull(verifier.get(partition.id()));
    }

    @Test
    void trustsPositionsFromThisProcess() {
        partition.replicate();
        UploadPositions known = new UploadPositions();
        known.put(end(partition.id(), 1, 10));
        verifier.add(end(partition.id(), 1, 5));
        UploadRegistry partitions = new UploadRegistry(broker, new TopicSelection(List.of(Pattern.compile("t"))),
                new DirtyPartitions(), new DirtyPartitions(), known, verifier, new PinReporter(), /* reportsPins= */ true, WatermarkCap.NONE,
                new CopyScheduler(broker, new DirtyPartitions(), new AtomicLong(), false, null));
        partitions.refresh();
        assertEquals(known.all(), partitions.resumable().map(PartitionBackup::position).toList());
        assertEquals(0, storage.fetches.get());
    }

    private static UploadPosition end(TopicIdPartition id, int leaderEpoch, long offset) {
        return new UploadPosition(Sections.stored(id, new TreeMap<>(Map.of(leaderEpoch, 0L)), 0, offset - 1), offset);
    }
}
