// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.upload;

import static org.junit.jupiter.api.Assertions.assertArrayEquals;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import com.google.protobuf.ByteString;
import io.walbridge.agent.Simulation;
import io.walbridge.agent.kafka.FakeBroker;
import io.walbridge.agent.kafka.FakeBroker.Batch;
import io.walbridge.agent.kafka.FakeBroker.FakePartition;
import io.walbridge.agent.kafka.LeaderPartition;
import io.walbridge.agent.retention.Extents;
import io.walbridge.agent.retention.PinTracker;
import io.walbridge.agent.worker.LogThrottle;
import io.walbridge.proto.v1.LocalLog;
import io.walbridge.proto.v1.ReadTailsResponse;
import org.apache.kafka.server.log.remote.storage.RemoteLogSegmentMetadata.CustomMetadata;
import org.apache.kafka.server.log.remote.storage.RemoteStorageException;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;

import java.io.ByteArrayOutputStream;
import java.time.Duration;
import java.util.ArrayDeque;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.Queue;
import java.util.Random;
import java.util.function.Consumer;

/** Tests the recovery of a log that lost its tail in a power failure. */
@Timeout(60)
class RecoveryTest {
    private final Random random = Simulation.random();
    private final FakeBroker broker = new FakeBroker();
    private final PinTracker pins = new PinTracker();
    private final List<LocalLog> requested = new ArrayList<>();
    private FakePartition partition;
    private List<Batch> whole;
    private int failures;
    /** Injects an exception whose toString throws. */
    private boolean unloggable;
    private int recovered;
    private long held;
    private final Recovery recovery = new Recovery(this::readTails, pins, Runnable::run, () -> recovered++,
            new LogThrottle(Duration.ZERO));

    @BeforeEach
    void loseLogTail() {
        partition = broker.create("t", 0);
        partition.lead(1);
        for (int i = 0; i < 30; i++) {
            partition.append(random, 2000);
        }
        whole = partition.batches();
        pins.pin(partition.leader(), partition.end(), Optional.of(new CustomMetadata(Extents.in(1, 100))));
        partition.truncate(1 + random.nextInt(20));
        partition.lead(3);
        partition.needsRecovery = true;
    }

    private void readTails(ByteString oldest, List<LocalLog> logs, Consumer<ReadTailsResponse> handler)
            throws RemoteStorageException {
        if (unloggable) {
            throw new RemoteStorageException("down") {
                @Override
                public String toString() {
                    throw new OutOfMemoryError("injected");
                }
            };
        }
        if (failures-- > 0) {
            throw new RemoteStorageException("down");
        }
        requested.addAll(logs);
        handler.accept(ReadTailsResponse.getDefaultInstance()); // An unknown response type from a newer daemon.
        ByteArrayOutputStream missing = new ByteArrayOutputStream();
        whole.stream().filter(batch -> batch.baseOffset() >= logs.get(0).getEndOffset())
                .forEach(batch -> missing.writeBytes(batch.bytes()));
        for (int at = 0; at < missing.size(); ) {
            int size = Math.min(1 + random.nextInt(3000), missing.size() - at);
            handler.accept(ReadTailsResponse.newBuilder().setStartOffset(logs.get(0).getEndOffset())
                    .setChunk(ByteString.copyFrom(missing.toByteArray(), at, size)).build());
            at += size;
        }
        if (held > 0) {
            handler.accept(ReadTailsResponse.newBuilder().setStartOffset(0).setDurableEndOffset(held).build());
        }
    }

    @Test
    void restoresTheMissingTail() {
        LeaderPartition leader = partition.leader();
        assertFalse(recovery.isRecovered(leader));
        recovery.recover(new ArrayList<>(List.of(leader)));
        assertEquals(1, recovered);
        assertTrue(recovery.isRecovered(leader));
        List<Batch> now = partition.batches();
        assertEquals(whole.size(), now.size());
        for (int i = 0; i < now.size(); i++) {
            assertArrayEquals(whole.get(i).bytes(), now.get(i).bytes());
        }
        assertEquals(partition.end(), leader.epochHistory().get(3));
        assertEquals(0, leader.epochHistory().get(1));
        assertEquals(1, requested.get(0).getLineageCount(), "the current leader epoch has no records");
    }

    @Test
    void reportsTheDurableEndOffsetOnce() {
        held = 7;
        LeaderPartition leader = partition.leader();
        recovery.recover(new ArrayList<>(List.of(leader)));
        assertTrue(recovery.isRecovered(leader));
        assertEquals(whole.size(), partition.batches().size(), "the durable end offset must not change the log");
        assertEquals(7, recovery.takeDurableEnd(leader));
        assertFalse(recovery.isRecovered(leader), "the result must be consumed");
        assertEquals(0, recovery.takeDurableEnd(leader));
    }

    @Test
    void doesNotAssumeThatAnEmptyLogIsNew() {
        FakePartition empty = broker.create("u", 0);
        empty.lead(0);
        assertFalse(recovery.isRecovered(empty.leader()));
    }

    @Test
    void skipsALogThatIsAlreadyRecovered() {
        partition.leader().markRecovered();
        recovery.recover(List.of(partition.leader()));
        assertTrue(requested.isEmpty());
    }

    @Test
    void retriesUntilStorageIsAvailable() {
        failures = 2;
        LeaderPartition leader = partition.leader();
        recovery.recover(new ArrayList<>(List.of(leader)));
        assertEquals(1, recovered);
        assertTrue(recovery.isRecovered(leader));
        assertEquals(whole.size(), partition.batches().size());
    }

    /** For example, a batch may exceed a lowered max.message.bytes. */
    @Test
    void oneFailingLogDoesNotBlockOthers() {
        FakePartition other = broker.create("u", 0);
        other.lead(3);
        other.needsRecovery = true;
        other.append(random, 2000);
        LeaderPartition failing = partition.leader();
        partition.appendFailures = 2;
        int[] calls = {0};
        Recovery both = new Recovery((oldest, logs, handler) -> {
            calls[0]++;
            readTails(oldest, logs, handler);
            assertEquals(calls[0] < 2, both(logs), "a recovered log must not be requested again");
        }, pins, Runnable::run, () -> recovered++, new LogThrottle(Duration.ZERO));
        both.recover(new ArrayList<>(List.of(failing, other.leader())));
        assertEquals(3, calls[0]);
        assertEquals(2, recovered);
        assertTrue(both.isRecovered(failing) && both.isRecovered(other.leader()));
        assertEquals(whole.size(), partition.batches().size());
    }

    private static boolean both(List<LocalLog> logs) {
        return logs.size() == 2;
    }

    @Test
    void skipsALogAfterALeaderChange() {
        failures = 1;
        LeaderPartition leader = partition.leader();
        partition.follow(4);
        recovery.recover(new ArrayList<>(List.of(leader)));
        assertEquals(0, recovered);
        assertTrue(requested.isEmpty());
    }

    @Test
    void restartsAfterAnOutOfMemoryError() {
        Queue<Runnable> threads = new ArrayDeque<>();
        boolean[] noThreads = {true};
        Recovery later = new Recovery(this::readTails, pins, task -> {
            if (noThreads[0]) {
                throw new OutOfMemoryError("unable to create native thread");
            }
            threads.add(task);
        }, () -> recovered++, new LogThrottle(Duration.ZERO));
        List<LeaderPartition> logs = List.of(partition.leader());
        assertThrows(OutOfMemoryError.class, () -> later.recover(logs));
        noThreads[0] = false;
        later.recover(logs);
        unloggable = true;
        assertThrows(OutOfMemoryError.class, threads.remove()::run);
        unloggable = false;
        later.recover(logs);
        threads.remove().run();
        assertEquals(1, recovered);
    }
}
