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

import java.time.Duration;
import java.util.concurrent.TimeUnit;

class ConnectionTest extends DaemonTest {

    private static final Duration TIMEOUT = Duration.ofSeconds(20);

    @Test
    void callsFailFastWhileTheDaemonIsDown() {
        configure("target", "unix://" + dir.resolve("none"));
        var e = assertThrows(RemoteStorageException.class, () -> client.status(Duration.ofDays(1)));
        assertTrue(e.getMessage().contains("UNAVAILABLE"), e.getMessage());
        assertTrue(e.getMessage().contains("unix:" + dir.resolve("none")), e.getMessage());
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
        assertEquals("fake", client.status(TIMEOUT).getVersion());
        daemon.close();
        long down = System.nanoTime();
        while (System.nanoTime() - down < outage.toNanos()) {
            assertThrows(RemoteStorageException.class, () -> client.status(TIMEOUT));
            Thread.sleep(20);
        }
        daemon = new FakeDaemon(daemon.socket);
        long up = System.nanoTime();
        while (true) {
            try {
                client.status(TIMEOUT);
                return TimeUnit.NANOSECONDS.toMillis(System.nanoTime() - up);
            } catch (RemoteStorageException e) {
                assertTrue(System.nanoTime() - up < TIMEOUT.toNanos(), e.getMessage());
                Thread.sleep(20);
            }
        }
    }

    @Test
    void reportCarriesTheConfiguredIdentity() throws Exception {
        configure("broker.rack", "a");
        AgentReport report = AgentReport.newBuilder().setAgentVersion("1").setLagRecords(5).build();
        manager.report(report);
        assertEquals(BrokerIdentity.newBuilder().setClusterId("test-cluster").setBrokerId(Fixture.BROKER)
                .setRack("a").build(), BrokerIdentity.parseFrom(daemon.lastBroker));
        assertEquals(ReportAgentRequest.newBuilder().setClusterId("test-cluster").setBrokerId(Fixture.BROKER)
                .setReport(report).build(), daemon.lastReport);
    }

    @Test
    void closeIsIdempotentAndCancelsHungCalls() throws Exception {
        configure("copy.timeout.ms", 3_600_000);
        daemon.faults.hang = true;
        var copy = new Thread(() -> assertThrows(RemoteStorageException.class, this::copySmall));
        copy.start();
        while (daemon.lastHeader == null) {
            Thread.sleep(1);
        }
        manager.close();
        manager.close();
        copy.join(30_000);
        assertFalse(copy.isAlive(), "the copy outlived its manager");
    }

    @Test
    void closeWithoutConfigureDoesNothing() throws Exception {
        new GrpcRemoteWalStorageManager().close();
    }
}
