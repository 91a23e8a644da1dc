// SPDX-License-Identifier: Apache-2.0
package io.walbridge.shim;

import com.google.protobuf.ByteString;
import io.grpc.stub.StreamObserver;
import io.walbridge.proto.v1.ConnectRequest;
import io.walbridge.proto.v1.RelayServiceGrpc;
import io.walbridge.proto.v1.SessionRequest;
import io.walbridge.proto.v1.SessionResponse;

import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.concurrent.TimeUnit;

/**
 * The daemon's relay service, which it has on its unix socket only. There is no thread and no connection before the
 * first call. Thread-safe.
 */
public class RelayClient implements AutoCloseable {

    private static final int MAX_MESSAGE_BYTES = 1 << 20;

    private final Target target;
    private volatile WalChannel channel;

    /** @throws IllegalArgumentException if {@code target} is not valid; the message says why */
    public RelayClient(String target) {
        this.target = Target.parse(target);
    }

    /** Reports whether the target is a unix socket that exists. */
    public boolean isThere() {
        return target.isUnix() && Files.exists(Path.of(target.path()));
    }

    /** Opens the stream that {@code relay.proto} describes. {@code responses} is called on grpc's thread. */
    public StreamObserver<SessionRequest> session(StreamObserver<SessionResponse> responses) {
        return RelayServiceGrpc.newStub(channel()).session(responses);
    }

    /**
     * Announces a connection to the daemon.
     *
     * @param proof what the daemon will send first over that connection
     * @return the port on 127.0.0.1 that leads to the leader
     * @throws io.grpc.StatusRuntimeException if the path to the leader does not work, or there is no answer in time
     */
    public int connect(int leader, int sourcePort, byte[] proof, Duration timeout) {
        return RelayServiceGrpc.newBlockingStub(channel())
                .withDeadlineAfter(timeout.toNanos(), TimeUnit.NANOSECONDS)
                .connect(ConnectRequest.newBuilder().setLeader(leader).setSourcePort(sourcePort)
                        .setProof(ByteString.copyFrom(proof)).build())
                .getPort();
    }

    /** Holds no connection until the next call. Takes no lock: {@link #close} may be waiting for the call that calls this. */
    public void disconnect() {
        WalChannel now = channel;
        if (now != null) {
            now.disconnect();
        }
    }

    /** Ends running calls, at once if the daemon answers. Idempotent. */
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
            channel = new WalChannel(target, MAX_MESSAGE_BYTES, "walbridge-relay-io");
        }
        return channel;
    }
}
