// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.upload;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertNotSame;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.walbridge.agent.Simulation;
import io.walbridge.agent.broker.FakeBroker;
import io.walbridge.agent.broker.FakeBroker.FakePartition;
import io.walbridge.agent.broker.RecordBatches;
import io.walbridge.agent.checkpoint.CheckpointVerifier;
import io.walbridge.agent.checkpoint.Sections;
import io.walbridge.agent.checkpoint.UploadPosition;
import io.walbridge.agent.checkpoint.UploadPositions;
import io.walbridge.agent.worker.LogThrottle;
import io.walbridge.proto.v1.OffsetRange;
import io.walbridge.proto.v1.ReadTailsResponse;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;

import java.io.IOException;
import java.time.Duration;
import java.util.ArrayDeque;
import java.util.List;
import java.util.Queue;
import java.util.Random;
import java.util.regex.Pattern;

/** Tests which upload controls the high watermark while uploads start and stop. */
class UploadRegistryTest {
    private static final long UNCAPPED = -1;

    private final Random random = Simulation.random();
    private final FakeBroker broker = new FakeBroker();
    private final PinReporter pins = new PinReporter();
    /** Pending high watermark updates. */
    private final Queue<Runnable> pendingAcks = new ArrayDeque<>();
    private final CheckpointVerifier verifier =
            new CheckpointVerifier(new FakeStorage(), Runnable::run, new LogThrottle(Duration.ZERO));
    private final Queue<Runnable> recoveries = new ArrayDeque<>();
    private final ReadTailsResponse.Builder recovered = ReadTailsResponse.newBuilder().setDone(true);
    private final Recovery recovery = new Recovery(broker, (logs, handler) -> handler.accept(recovered.build()),
            recoveries::add, () -> { }, new LogThrottle(Duration.ZERO));
    private final UploadRegistry partitions =
            new UploadRegistry(broker, topics("t"), new DirtyPartitions(), new UploadPositions(),
            verifier, pins, recovery, this::submitAck, 1 << 30);
    private FakePartition partition;
    private boolean runsAcksInline;
    private boolean noThreads;

    /** Starts an upload and leaves its high watermark update pending. */
    @BeforeEach
    void upload() {
        broker.durableAcks = true;
        partition = broker.create("t", 0);
        partition.lead(1);
        UploadTest.append(partition, random, 50, 100_000);
        partition.tier(partition.end());
        partition.requiresDurableAcks = true;
        partitions.refresh();
        pins.report(broker, 0);
        assertEquals(1, pendingAcks.size());
    }

    private static TopicSelection topics(String pattern) {
        return new TopicSelection(List.of(Pattern.compile(pattern)));
    }

    private void submitAck(Runnable task) {
        if (noThreads) {
            throw new OutOfMemoryError("unable to create native thread");
        }
        pendingAcks.add(task);
        if (runsAcksInline) {
            runAcks();
        }
    }

    private void runAcks() {
        for (Runnable task = pendingAcks.poll(); task != null; task = pendingAcks.poll()) {
            task.run();
        }
    }

    @Test
    void recoversADeselectedLogOnceTheBrokerHasStarted() {
        FakePartition deselected = broker.create("u", 0);
        deselected.lead(0);
        deselected.needsRecovery = true;
        broker.started = false;
        partitions.refresh();
        assertTrue(recoveries.isEmpty());
        broker.started = true;
        partitions.refreshIfChanged();
        assertTrue(deselected.needsRecovery, "the store has not responded yet");
        recoveries.remove().run();
        partitions.refresh();
        assertFalse(deselected.needsRecovery);
        assertEquals(1, partitions.current().size(), "the deselected log is not uploaded");
    }

    /** The last batch is uploaded again, to store the new epoch history. */
    @Test
    void skipsWhatAnotherBrokerHasStored() {
        FakePartition moved = broker.create("t", 1);
        moved.needsRecovery = true;
        moved.requiresDurableAcks = true;
        moved.follow(1);
        UploadTest.append(moved, random, 20);
        moved.lead(2);
        recovered.addDurable(OffsetRange.newBuilder().setLast(moved.end() - 1));
        partitions.refresh();
        recoveries.remove().run();
        partitions.refresh();
        runAcks();
        assertEquals(1, partitions.current().stream().mapToLong(WalPartition::lag).sum());
        assertEquals(UNCAPPED, moved.acknowledged);
    }

    @Test
    void ignoresAStaleAckAfterARestartFromTheLogStart() {
        WalPartition before = partitions.current().get(0);
        partition.tier(0);
        partitions.refresh();
        assertNotSame(before, partitions.current().get(0));
        runAcks();
        assertEquals(UNCAPPED, partition.acknowledged);
    }

    @Test
    void ignoresAStaleAckDuringARefresh() {
        FakePartition next = broker.create("t", 1);
        next.requiresDurableAcks = true;
        next.lead(1);
        partition.tier(0);
        runsAcksInline = true; // When the second partition begins, after the first one.
        partitions.refresh();
        assertEquals(0, next.acknowledged);
        assertEquals(UNCAPPED, partition.acknowledged);
    }

    @Test
    void ignoresAStaleAckOnceAFollowerJoinsTheIsr() {
        partition.requiresDurableAcks = false;
        partition.replicate();
        partitions.refresh();
        runAcks();
        assertEquals(UNCAPPED, partition.acknowledged);
    }

    @Test
    void ignoresAStaleAckOnceTheTopicIsDeselected() {
        partition.requiresDurableAcks = false;
        partitions.select(topics("u"));
        partitions.refresh();
        runAcks();
        assertEquals(UNCAPPED, partition.acknowledged);
    }

    @Test
    void ignoresAStaleAckOnceTheUploadIsDisabled() {
        partitions.stop();
        broker.setUploading(false);
        runAcks();
        assertEquals(UNCAPPED, partition.acknowledged);
    }

    @Test
    void resumesAcksAfterThreadCreationFails() throws IOException {
        runAcks();
        WalPartition upload = partitions.current().get(0);
        long from = partition.end();
        UploadTest.append(partition, random, 1);
        RecordBatches.Run batches = RecordBatches.split(upload.leader().read(from, Integer.MAX_VALUE)).get(0);
        WalSection section = new WalSection(upload, from, batches, null, 0, 0);
        noThreads = true;
        assertThrows(OutOfMemoryError.class, () -> upload.stored(section, null));
        noThreads = false;
        upload.stored(section, null);
        runAcks();
        assertEquals(partition.end(), partition.acknowledged);
    }

    /** The checkpointed section is missing from the WAL, which restarts the upload. */
    @Test
    void retriesAnUploadThatFailedToStart() {
        WalPartition other = partitions.current().get(0);
        FakePartition next = broker.create("t", 1);
        next.lead(1);
        UploadTest.append(next, random, 1);
        next.requiresDurableAcks = true;
        verifier.add(new UploadPosition(Sections.stored(next.id(), next.leader().epochHistory(), 0, 0), 1, false));
        partitions.refresh();
        next.deleteRecords(next.end()); // The upload of an empty log acknowledges at once.
        noThreads = true;
        assertThrows(OutOfMemoryError.class, partitions::refreshIfChanged);
        assertFalse(next.hasListener(), "the failed upload leaked its listener");
        noThreads = false;
        partitions.refreshIfChanged();
        assertEquals(2, partitions.current().size());
        assertTrue(partitions.current().contains(other));
        assertTrue(partitions.current().stream().noneMatch(WalPartition::isStopped));
    }
}
