// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.daemon;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTimeout;
import static org.junit.jupiter.api.Assertions.assertTimeoutPreemptively;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.grpc.Status;
import io.grpc.stub.ClientCallStreamObserver;
import io.grpc.stub.StreamObserver;
import io.walbridge.proto.v1.SessionRequest;
import io.walbridge.proto.v1.SessionResponse;
import io.walbridge.shim.GrpcRemoteWalStorageManagerConfig;
import org.junit.jupiter.api.AutoClose;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.io.TempDir;

import java.io.IOException;
import java.net.StandardProtocolFamily;
import java.net.UnixDomainSocketAddress;
import java.nio.channels.ServerSocketChannel;
import java.nio.file.Path;
import java.time.Duration;
import java.util.Map;
import java.util.concurrent.ExecutionException;

@Timeout(30)
class DaemonClientTest {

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
        config = new GrpcRemoteWalStorageManagerConfig(Map.of("target", "unix://" + dir.resolve("s"), "cluster.id", "c", "broker.id", 1));
    }

    @Test
    void hungDaemonBlocksNeitherConnectNorClose() throws Exception {
        DaemonClient client = new DaemonClient(config, "session");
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
        DaemonClient client = new DaemonClient(config, "session");
        var requests = (ClientCallStreamObserver<SessionRequest>) client.session(new Ignored());
        synchronized (client) { // The lock that close holds.
            assertTimeoutPreemptively(Duration.ofSeconds(20), client::disconnect);
        }
        requests.cancel("the test ends", null);
        client.close();
    }

    private static Status statusError(DaemonClient client, Duration timeout) {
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
