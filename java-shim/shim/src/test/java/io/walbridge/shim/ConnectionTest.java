// SPDX-License-Identifier: Apache-2.0
package io.walbridge.shim;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.walbridge.proto.v1.BrokerIdentity;
import io.walbridge.proto.v1.FetchLogSegmentRequest;
import org.apache.kafka.server.log.remote.storage.RemoteStorageException;
import org.junit.jupiter.api.Test;

import java.io.IOException;
import java.net.StandardProtocolFamily;
import java.net.UnixDomainSocketAddress;
import java.nio.ByteBuffer;
import java.nio.channels.ServerSocketChannel;
import java.nio.channels.SocketChannel;
import java.nio.charset.StandardCharsets;
import java.nio.file.FileSystems;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.attribute.UserPrincipal;
import java.time.Duration;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.TimeUnit;

class ConnectionTest extends DaemonTest {

    private static final Duration TIMEOUT = Duration.ofSeconds(20);

    @Test
    void callsFailFastWhileTheDaemonIsDown() {
        configure("target", "unix://" + dir.resolve("none"), "copy.timeout.ms", 3_600_000);
        var e = assertThrows(RemoteStorageException.class, this::copySmall);
        assertTrue(e.getMessage().contains("UNAVAILABLE"), e.getMessage());
        assertTrue(e.getMessage().contains("unix:" + dir.resolve("none")), e.getMessage());
    }

    @Test
    void reconnectsAfterADaemonRestart() throws Exception {
        copySmall();
        daemon.close();
        assertThrows(RemoteStorageException.class, this::copySmall);
        daemon = new FakeDaemon(daemon.socket);
        long deadline = System.nanoTime() + TIMEOUT.toNanos();
        while (true) {
            try {
                copySmall();
                return;
            } catch (RemoteStorageException e) {
                assertTrue(System.nanoTime() < deadline, e.getMessage());
                Thread.sleep(20);
            }
        }
    }

    /** With gRPC's own exponential backoff, twelve connection attempts would take more than four minutes. */
    @Test
    void keepsReconnectingDuringALongOutage() throws Exception {
        try (ServerSocketChannel server = listenInsteadOfTheDaemon()) {
            server.configureBlocking(false);
            configure("target", "unix://" + server.getLocalAddress(), "copy.timeout.ms", 20);
            long deadline = System.nanoTime() + TimeUnit.MINUTES.toNanos(1);
            int attempts = 0;
            while (attempts < 12) {
                assertTrue(System.nanoTime() < deadline, "only " + attempts + " connection attempts");
                assertThrows(RemoteStorageException.class, this::copySmall);
                SocketChannel connection = server.accept();
                if (connection != null) {
                    connection.close();
                    attempts++;
                }
                Thread.sleep(20);
            }
        }
    }

    @Test
    void copyFailsIfThePeerDoesNotSpeakHttp2() throws Exception {
        try (ServerSocketChannel server = listenInsteadOfTheDaemon()) {
            var copy = CompletableFuture.runAsync(
                    () -> assertThrows(RemoteStorageException.class, this::copySmall), task -> new Thread(task).start());
            try (SocketChannel connection = server.accept()) {
                connection.write(StandardCharsets.US_ASCII.encode("garbage".repeat(600)));
                copy.get(1, TimeUnit.MINUTES);
            }
        }
    }

    /** Points the manager at a socket that the test serves itself. */
    private ServerSocketChannel listenInsteadOfTheDaemon() throws IOException {
        Path socket = dir.resolve("raw");
        ServerSocketChannel server = ServerSocketChannel.open(StandardProtocolFamily.UNIX);
        server.bind(UnixDomainSocketAddress.of(socket));
        configure("target", "unix://" + socket);
        return server;
    }

    @Test
    void callsCarryTheConfiguredIdentity() throws Exception {
        configure("broker.rack", "a");
        copySmall();
        assertEquals(BrokerIdentity.newBuilder().setClusterId("test-cluster").setBrokerId(Fixture.BROKER)
                .setRack("a").build(), BrokerIdentity.parseFrom(daemon.lastBroker));
    }

    @Test
    void sendsNothingToAnUntrustedUser() throws Exception {
        try (ServerSocketChannel server = listenInsteadOfTheDaemon()) {
            var distrustful = new GrpcRemoteWalStorageManagerConfig(Fixture.settings(dir.resolve("raw"))) {
                @Override
                boolean trusts(UserPrincipal peer) {
                    return false;
                }
            };
            try (var client = new WalClient(distrustful)) {
                var result = client.fetch(FetchLogSegmentRequest.getDefaultInstance());
                Fixture.assertThrowsWith(ExecutionException.class, GrpcRemoteWalStorageManagerConfig.BROKER_DAEMON_USER, result::get);
                try (SocketChannel connection = server.accept()) {
                    assertEquals(-1, connection.read(ByteBuffer.allocate(1)));
                }
            }
        }
    }

    @Test
    void trustsRootItselfAndTheConfiguredUser() throws Exception {
        var users = FileSystems.getDefault().getUserPrincipalLookupService();
        assertTrue(DaemonUserCheck.isTrusted(users.lookupPrincipalByName("root"), "no-such-user"));
        assertTrue(DaemonUserCheck.isTrusted(Files.getOwner(dir), "no-such-user"));
        assertTrue(DaemonUserCheck.isTrusted(users.lookupPrincipalByName("47110"), "47110"));
        assertFalse(DaemonUserCheck.isTrusted(users.lookupPrincipalByName("47110"), "47111"));
        assertFalse(DaemonUserCheck.isTrusted(users.lookupPrincipalByName("47110"), "no-such-user"));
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
