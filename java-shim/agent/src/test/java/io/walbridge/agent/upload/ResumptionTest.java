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
    private final Resumption resumption =
            new Resumption(storage, Runnable::run, new LogThrottle(Duration.ofDays(1)));

    @BeforeEach
    void lead() {
        partition.lead(1);
    }

    @Test
    void staysUnverifiedDuringAnOutage() {
        storage.down = true;
        StoredEnd end = end(partition.id(), 1, 10);
        resumption.claim(end);
        Claim claim = resumption.claim(partition.id());
        for (int i = 0; i < 5; i++) {
            resumption.check(partition.led(), false, claim);
            assertFalse(claim.isTrue() || claim.isFalse());
        }
        assertEquals(List.of(end), resumption.ends());
    }

    @Test
    void missingUnreplicatedSectionIsInvalid() {
        Claim claim = checked(false);
        assertTrue(claim.isFalse());
        assertNull(resumption.claim(partition.id()));
        assertEquals(List.of(), resumption.ends());
        assertEquals(1, resumption.refuted());
    }

    /** The last section of an idle replicated partition expires normally. */
    @Test
    void missingReplicatedSectionIsValid() {
        Claim claim = checked(true);
        assertTrue(claim.isTrue());
        assertSame(claim, resumption.claim(partition.id()));
    }

    /** Verifies a resume point whose section is missing. */
    private Claim checked(boolean replicated) {
        resumption.claim(end(partition.id(), 1, 10));
        Claim claim = resumption.claim(partition.id());
        resumption.check(partition.led(), replicated, claim);
        return claim;
    }

    @Test
    void staysUnverifiedAfterALeaderChange() {
        resumption.claim(end(partition.id(), 1, 10));
        Claim claim = resumption.claim(partition.id());
        LedPartition led = partition.led();
        partition.follow(2);
        resumption.check(led, false, claim);
        assertFalse(claim.isTrue() || claim.isFalse());
    }

    /** Log directories may have checkpoints of different ages. */
    @Test
    void keepsTheLatestPosition() {
        StoredEnd latest = end(partition.id(), 3, 20);
        for (StoredEnd end : List.of(end(partition.id(), 2, 30), latest, end(partition.id(), 3, 10))) {
            resumption.claim(end);
        }
        assertEquals(List.of(latest), resumption.ends());
    }

    @Test
    void ignoresAnotherTopicId() {
        resumption.claim(end(new TopicIdPartition(Uuid.randomUuid(), 0, "t"), 1, 10));
        assertNull(resumption.claim(partition.id()));
    }

    @Test
    void trustsPositionsFromThisProcess() {
        partition.replicate();
        StoredEnds known = new StoredEnds();
        known.put(end(partition.id(), 1, 10));
        resumption.claim(end(partition.id(), 1, 5));
        LedPartitions partitions = new LedPartitions(broker, new TopicSelection(List.of(Pattern.compile("t"))),
                new GrownPartitions(), known, resumption, new NeededObjects(),
                new Recovery(null, null, null, null, null), Runnable::run, 1 << 30);
        partitions.refresh();
        assertEquals(known.all(), partitions.current().stream().map(WalPartition::storedEnd).toList());
        assertEquals(0, storage.fetches.get());
    }

    private static StoredEnd end(TopicIdPartition id, int leaderEpoch, long offset) {
        return new StoredEnd(Sections.stored(id, new TreeMap<>(Map.of(leaderEpoch, 0L)), 0, offset - 1), offset);
    }
}
