// SPDX-License-Identifier: Apache-2.0
package io.walbridge.shim;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTimeout;
import static org.junit.jupiter.api.Assertions.assertTimeoutPreemptively;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.grpc.Status;
import io.grpc.stub.ClientCallStreamObserver;
import io.grpc.stub.StreamObserver;
import io.walbridge.proto.v1.ReportAgentRequest;
import io.walbridge.proto.v1.SessionRequest;
import io.walbridge.proto.v1.SessionResponse;
import org.apache.kafka.server.log.remote.storage.RemoteStorageException;
import org.junit.jupiter.api.AutoClose;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.io.TempDir;

import java.io.IOException;
import java.net.StandardProtocolFamily;
import java.net.UnixDomainSocketAddress;
import java.nio.ByteBuffer;
import java.nio.channels.ServerSocketChannel;
import java.nio.file.FileSystems;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.attribute.UserPrincipal;
import java.time.Duration;
import java.util.concurrent.ExecutionException;

@Timeout(30)
class RelayClientTest {

    @TempDir
    Path dir;
    /** A socket that never responds. The kernel still accepts connections for a frozen process. */
    @AutoClose
    ServerSocketChannel server;
    GrpcRemoteWalStorageManagerConfig config;

    @BeforeEach
    void listen() throws IOException {
        server = ServerSocketChannel.open(StandardProtocolFamily.UNIX);
        server.bind(UnixDomainSocketAddress.of(dir.resolve("s")));
        config = new GrpcRemoteWalStorageManagerConfig(Fixture.settings(dir.resolve("s")));
    }

    @Test
    void hungDaemonBlocksNeitherConnectNorClose() throws Exception {
        RelayClient client = new RelayClient(config);
        assertTrue(client.socketExists());
        var requests = (ClientCallStreamObserver<SessionRequest>) client.session(new Ignored());
        requests.onNext(SessionRequest.getDefaultInstance());
        assertEquals(Status.Code.DEADLINE_EXCEEDED, statusError(client, Duration.ofMillis(50)).getCode());
        requests.cancel("the test ends", null);
        assertTimeout(Duration.ofSeconds(30), client::close);
    }

    /** A gRPC callback may call disconnect while close is waiting for that callback. */
    @Test
    void disconnectDoesNotWaitForClose() throws Exception {
        RelayClient client = new RelayClient(config);
        var requests = (ClientCallStreamObserver<SessionRequest>) client.session(new Ignored());
        synchronized (client) { // The lock that close holds.
            assertTimeoutPreemptively(Duration.ofSeconds(20), client::disconnect);
        }
        requests.cancel("the test ends", null);
        client.close();
    }

    @Test
    void sendsNothingToAnUntrustedUser() throws Exception {
        var distrustful = new GrpcRemoteWalStorageManagerConfig(config.originals()) {
            @Override
            boolean trusts(UserPrincipal peer) {
                return false;
            }
        };
        try (var wal = new WalClient(distrustful)) {
            assertThrows(RemoteStorageException.class,
                    () -> wal.report(ReportAgentRequest.getDefaultInstance(), Duration.ofSeconds(20)));
            try (var connection = server.accept()) {
                assertEquals(-1, connection.read(ByteBuffer.allocate(1)));
            }
        }
        try (var client = new RelayClient(distrustful)) {
            Status rejected = statusError(client, Duration.ofSeconds(20));
            assertEquals(Status.Code.UNAVAILABLE, rejected.getCode());
            assertTrue(rejected.getCause().getMessage().contains(RelayClient.DAEMON_USER), rejected.toString());
            try (var connection = server.accept()) {
                assertEquals(-1, connection.read(ByteBuffer.allocate(1)));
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
    void detectsAMissingSocket() {
        assertFalse(new RelayClient(new GrpcRemoteWalStorageManagerConfig(Fixture.settings(dir.resolve("none"))))
                .socketExists());
    }

    private static Status statusError(RelayClient client, Duration timeout) {
        return Status.fromThrowable(assertThrows(ExecutionException.class, client.status(timeout)::get));
    }

    private static final class Ignored implements StreamObserver<SessionResponse> {
        @Override
        public void onNext(SessionResponse response) { }

        @Override
        public void onError(Throwable thrown) { }

        @Override
        public void onCompleted() { }
    }
}
