// SPDX-License-Identifier: Apache-2.0
package io.walbridge.shim;

import io.grpc.stub.StreamObserver;
import io.walbridge.proto.v1.BrokerIdentity;
import io.walbridge.proto.v1.ConnectRequest;
import io.walbridge.proto.v1.ConnectResponse;
import io.walbridge.proto.v1.RelayServiceGrpc;
import io.walbridge.proto.v1.SessionRequest;
import io.walbridge.proto.v1.SessionResponse;

import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.attribute.UserPrincipal;
import java.time.Duration;
import java.util.concurrent.TimeUnit;
import java.util.function.Predicate;

/** A client for the daemon's RelayService, which is only served on the Unix socket. Connects lazily. Thread-safe. */
public class RelayClient implements AutoCloseable {

    /** The broker property with the daemon's user. */
    public static final String DAEMON_USER = "walbridge.daemon.user";
    public static final String DEFAULT_DAEMON_USER = "walbridge";

    private static final int MAX_MESSAGE_BYTES = 1 << 20;

    private final Target target;
    private final BrokerIdentity broker;
    private final Predicate<UserPrincipal> trusted;
    private volatile WalChannel channel;

    /**
     * @param daemonUser the name or uid of the only user, besides root and this process's, that may serve the socket
     * @throws IllegalArgumentException if {@code target} is invalid
     */
    public RelayClient(String target, BrokerIdentity broker, String daemonUser) {
        this(target, broker, peer -> DaemonUserCheck.isTrusted(peer, daemonUser));
    }

    RelayClient(String target, BrokerIdentity broker, Predicate<UserPrincipal> trusted) {
        this.trusted = trusted;
        this.target = Target.parse(target);
        this.broker = broker;
    }

    public boolean socketExists() {
        return Files.exists(Path.of(target.path()));
    }

    /** Opens the Session stream of relay.proto. {@code responses} runs on gRPC's event loop and must not block. */
    public StreamObserver<SessionRequest> session(StreamObserver<SessionResponse> responses) {
        return RelayServiceGrpc.newStub(channel()).session(responses);
    }

    /**
     * Requests a ticket for a fetcher's connection to the daemon.
     *
     * @throws io.grpc.StatusRuntimeException if the peer link to the leader is down or the call times out
     */
    public ConnectResponse connect(int leader, Duration timeout) {
        return RelayServiceGrpc.newBlockingStub(channel())
                .withDeadlineAfter(timeout.toNanos(), TimeUnit.NANOSECONDS)
                .connect(ConnectRequest.newBuilder().setLeader(leader).build());
    }

    /** Disconnects until the next call. Lock-free, because {@link #close} may be waiting for the calling callback. */
    public void disconnect() {
        WalChannel now = channel;
        if (now != null) {
            now.disconnect();
        }
    }

    /** Waits up to five seconds for active calls, then cancels them. Idempotent. */
    @Override
    public synchronized void close() {
        if (channel != null) {
            channel.close();
        }
    }

    @Override
    public String toString() {
        return "daemon at " + target;
    }

    private synchronized WalChannel channel() {
        if (channel == null) {
            channel = new WalChannel(target, broker, trusted, MAX_MESSAGE_BYTES, "walbridge-relay-io");
        }
        return channel;
    }
}
