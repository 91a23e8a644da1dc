// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.upload;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.grpc.Status;
import io.walbridge.agent.broker.FakeBroker;
import io.walbridge.agent.broker.FakeBroker.FakePartition;
import io.walbridge.agent.broker.RecordBatches;
import io.walbridge.agent.worker.LogThrottle;
import org.apache.kafka.server.log.remote.storage.RemoteStorageException;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.parallel.Isolated;

import java.io.ByteArrayOutputStream;
import java.io.PrintStream;
import java.nio.ByteBuffer;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.List;
import java.util.TreeMap;

@Isolated("captures System.err")
class UploadFailureLogTest {
    private final FakeBroker broker = new FakeBroker();
    private final PrintStream stderr = System.err;
    private final ByteArrayOutputStream printed = new ByteArrayOutputStream();
    private final UploadFailureLog log = new UploadFailureLog(new LogThrottle(Duration.ofDays(1)));

    @BeforeEach
    void capture() {
        System.setErr(new PrintStream(printed, true, StandardCharsets.UTF_8));
    }

    @AfterEach
    void release() {
        System.setErr(stderr);
    }

    @Test
    void logsANewCauseImmediately() {
        List<PendingSection> sections = List.of(section(lead(0)));
        for (int i = 0; i < 3; i++) {
            log.failed(sections, failure(Status.UNAVAILABLE, "attempt " + i));
        }
        for (int i = 0; i < 3; i++) {
            log.failed(sections, failure(Status.FAILED_PRECONDITION, "this daemon serves broker 2"));
        }
        List<String> lines = lines();
        assertEquals(2, lines.size(), lines.toString());
        assertTrue(lines.get(0).contains("attempt 0"), lines.get(0));
        assertTrue(lines.get(1).contains("this daemon serves broker 2"), lines.get(1));
    }

    @Test
    void logsTheRecoveryOnce() {
        FakePartition first = lead(0);
        PendingSection rejected = section(first);
        PendingSection other = section(lead(1));
        log.stored(List.of(rejected));
        log.failed(List.of(rejected, other), failure(Status.UNAVAILABLE, "away"));
        log.stored(List.of(other));
        assertEquals(1, lines().size(), "the failed partition is not uploaded yet");
        log.stored(List.of(other, rejected));
        log.stored(List.of(other, rejected));
        assertEquals(2, lines().size());
        assertTrue(lines().get(1).contains("has recovered"), lines().get(1));
    }

    @Test
    void logsTheRecoveryAfterALeaderChange() {
        FakePartition partition = lead(0);
        log.failed(List.of(section(partition)), failure(Status.UNAVAILABLE, "away"));
        partition.follow(2);
        log.stored(List.of(section(lead(1))));
        assertEquals(2, lines().size());
    }

    private List<String> lines() {
        return printed.toString(StandardCharsets.UTF_8).lines().toList();
    }

    private static RemoteStorageException failure(Status status, String message) {
        return new RemoteStorageException(message, status.withDescription(message).asException());
    }

    private FakePartition lead(int id) {
        FakePartition partition = broker.create("t", id);
        partition.lead(1);
        return partition;
    }

    private static PendingSection section(FakePartition partition) {
        UploadCursor upload =
                new UploadCursor(partition.leader(), new TreeMap<>(), new DirtyPartitions(), 0);
        return new PendingSection(upload, 0, new RecordBatches.Run(ByteBuffer.allocate(1), 0, 0, 0, 0, 1), 0, null, 0);
    }
}
