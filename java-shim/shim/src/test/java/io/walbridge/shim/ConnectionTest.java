// SPDX-License-Identifier: Apache-2.0
package io.walbridge.shim;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.walbridge.proto.v1.AgentReport;
import io.walbridge.proto.v1.BrokerIdentity;
import io.walbridge.proto.v1.ReportAgentRequest;
import org.apache.kafka.server.log.remote.storage.RemoteStorageException;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.io.TempDir;

import java.nio.file.Path;
import java.time.Duration;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.locks.LockSupport;

@Timeout(60)
class ConnectionTest {

    private static final Duration TIMEOUT = Duration.ofSeconds(20);

    @TempDir
    Path dir;

    @Test
    void callsFailFastWhileTheDaemonIsDown() {
        try (var client = Fixture.client(dir.resolve("s"))) {
            var e = assertThrows(RemoteStorageException.class, () -> client.status(Duration.ofDays(1)));
            assertTrue(e.getMessage().contains("UNAVAILABLE"), e.getMessage());
            assertTrue(e.getMessage().contains("unix:" + dir.resolve("s")), e.getMessage());
        }
    }

    @Test
    void reconnectsAfterADaemonRestart() throws Exception {
        reconnect(Duration.ofMillis(100));
    }

    /** After six seconds, gRPC's own backoff has grown to about four seconds. */
    @Test
    @Tag("soak")
    void reconnectsWithinASecondAfterALongOutage() throws Exception {
        long millis = reconnect(Duration.ofSeconds(6));
        assertTrue(millis < 1_000, "reconnected after " + millis + " ms");
    }

    /** Returns the milliseconds from the end of the outage to the first successful call. */
    private long reconnect(Duration outage) throws Exception {
        try (var client = Fixture.client(dir.resolve("s"))) {
            FakeDaemon first = new FakeDaemon(dir.resolve("s"));
            assertEquals("fake", client.status(TIMEOUT).getVersion());
            first.close();
            long down = System.nanoTime();
            while (System.nanoTime() - down < outage.toNanos()) {
                assertThrows(RemoteStorageException.class, () -> client.status(TIMEOUT));
                LockSupport.parkNanos(TimeUnit.MILLISECONDS.toNanos(20));
            }
            FakeDaemon second = new FakeDaemon(dir.resolve("s"));
            long up = System.nanoTime();
            awaitStatus(client);
            long took = TimeUnit.NANOSECONDS.toMillis(System.nanoTime() - up);
            second.close();
            return took;
        }
    }

    @Test
    void reportCarriesTheConfiguredIdentity() throws Exception {
        AgentReport report = AgentReport.newBuilder().setAgentVersion("1").setLagRecords(5).build();
        try (var daemon = new FakeDaemon(dir.resolve("s"));
             var manager = Fixture.manager(daemon.socket, "broker.rack", "a")) {
            manager.report(report);
            assertEquals(BrokerIdentity.newBuilder().setClusterId("test-cluster").setBrokerId(Fixture.BROKER)
                    .setRack("a").build(), BrokerIdentity.parseFrom(daemon.lastBroker));
            assertEquals(ReportAgentRequest.newBuilder().setClusterId("test-cluster").setBrokerId(Fixture.BROKER)
                    .setReport(report).build(), daemon.lastReport);
        }
    }

    @Test
    void closeIsIdempotentAndCancelsHungCalls() throws Exception {
        try (var daemon = new FakeDaemon(dir.resolve("s"))) {
            daemon.faults.hang = true;
            var manager = Fixture.manager(daemon.socket, "copy.timeout.ms", 3_600_000);
            var segments = Fixture.segments(1);
            var copy = new Thread(() -> assertThrows(RemoteStorageException.class, () -> manager.copyLogSegmentData(
                    Fixture.combined(segments), TestRecords.list(TestRecords.inMemory(new byte[10])), segments)));
            copy.start();
            while (daemon.lastHeader == null) {
                Thread.sleep(1);
            }
            manager.close();
            manager.close();
            copy.join(30_000);
            assertFalse(copy.isAlive(), "the copy outlived its manager");
        }
    }

    @Test
    void closeWithoutConfigureDoesNothing() throws Exception {
        new GrpcRemoteWalStorageManager().close();
    }

    private static void awaitStatus(WalClient client) {
        long deadline = System.nanoTime() + TimeUnit.SECONDS.toNanos(20);
        while (true) {
            try {
                client.status(TIMEOUT);
                return;
            } catch (RemoteStorageException e) {
                assertTrue(System.nanoTime() < deadline, e.getMessage());
                LockSupport.parkNanos(TimeUnit.MILLISECONDS.toNanos(20));
            }
        }
    }
}
