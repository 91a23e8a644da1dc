// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.upload;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertSame;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.walbridge.agent.checkpoint.Claim;
import io.walbridge.agent.retention.NeededObjects;
import io.walbridge.agent.checkpoint.Resumption;
import io.walbridge.agent.checkpoint.Sections;
import io.walbridge.agent.checkpoint.StoredEnd;
import io.walbridge.agent.checkpoint.StoredEnds;
import io.walbridge.agent.kafka.FakeBroker;
import io.walbridge.agent.kafka.FakeBroker.FakePartition;
import io.walbridge.agent.kafka.LedPartition;
import io.walbridge.agent.worker.LogThrottle;
import org.apache.kafka.common.TopicIdPartition;
import org.apache.kafka.common.Uuid;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;

import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.TreeMap;
import java.util.regex.Pattern;

class ResumptionTest {
    private final FakeStorage storage = new FakeStorage();
    private final FakeBroker broker = new FakeBroker();
    private final FakePartition partition = broker.create("t", 0);
    private final Resumption verifier =
            new Resumption(storage, Runnable::run, new LogThrottle(Duration.ofDays(1)));

    @BeforeEach
    void lead() {
        partition.lead(1);
    }

    @Test
    void staysUnverifiedDuringAnOutage() {
        storage.down = true;
        StoredEnd end = end(partition.id(), 1, 10);
        verifier.add(end);
        Claim resumePoint = verifier.get(partition.id());
        for (int i = 0; i < 5; i++) {
            verifier.check(partition.leader(), false, resumePoint);
            assertFalse(resumePoint.isValid() || resumePoint.isInvalid());
        }
        assertEquals(List.of(end), verifier.positions());
    }

    @Test
    void missingUnreplicatedSectionIsInvalid() {
        Claim resumePoint = checked(false);
        assertTrue(resumePoint.isInvalid());
        assertNull(verifier.get(partition.id()));
        assertEquals(List.of(), verifier.positions());
        assertEquals(1, verifier.invalidCount());
    }

    /** The last section of an idle replicated partition expires normally. */
    @Test
    void missingReplicatedSectionIsValid() {
        Claim resumePoint = checked(true);
        assertTrue(resumePoint.isValid());
        assertSame(resumePoint, verifier.get(partition.id()));
    }

    /** Verifies a resume point whose section is missing. */
    private Claim checked(boolean replicated) {
        verifier.add(end(partition.id(), 1, 10));
        Claim resumePoint = verifier.get(partition.id());
        verifier.check(partition.leader(), replicated, resumePoint);
        return resumePoint;
    }

    @Test
    void staysUnverifiedAfterALeaderChange() {
        verifier.add(end(partition.id(), 1, 10));
        Claim resumePoint = verifier.get(partition.id());
        LedPartition leader = partition.leader();
        partition.follow(2);
        verifier.check(leader, false, resumePoint);
        assertFalse(resumePoint.isValid() || resumePoint.isInvalid());
    }

    /** Log directories may have checkpoints of different ages. */
    @Test
    void keepsTheLatestPosition() {
        StoredEnd latest = end(partition.id(), 3, 20);
        for (StoredEnd end : List.of(end(partition.id(), 2, 30), latest, end(partition.id(), 3, 10))) {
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
        StoredEnds known = new StoredEnds();
        known.put(end(partition.id(), 1, 10));
        verifier.add(end(partition.id(), 1, 5));
        LedPartitions partitions = new LedPartitions(broker, new TopicSelection(List.of(Pattern.compile("t"))),
                new GrownPartitions(), known, verifier, new NeededObjects(),
                new Recovery(null, null, null, null, null), Runnable::run, 1 << 30);
        partitions.refresh();
        assertEquals(known.all(), partitions.current().stream().map(WalPartition::position).toList());
        assertEquals(0, storage.fetches.get());
    }

    private static StoredEnd end(TopicIdPartition id, int leaderEpoch, long offset) {
        return new StoredEnd(Sections.stored(id, new TreeMap<>(Map.of(leaderEpoch, 0L)), 0, offset - 1), offset);
    }
}
