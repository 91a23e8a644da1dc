// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.daemon;

import io.grpc.stub.StreamObserver;
import io.walbridge.proto.v1.AdminServiceGrpc;
import io.walbridge.proto.v1.AgentServiceGrpc;
import io.walbridge.proto.v1.GetStatusRequest;
import io.walbridge.proto.v1.GetStatusResponse;
import io.walbridge.proto.v1.ReportAgentRequest;
import io.walbridge.proto.v1.SessionRequest;
import io.walbridge.proto.v1.SessionResponse;
import io.walbridge.shim.DaemonChannel;
import io.walbridge.shim.GrpcRemoteWalStorageManagerConfig;
import io.walbridge.shim.Target;

import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.concurrent.CompletableFuture;

/** A client for the daemon's AgentService and its status. It connects at its first call. Thread-safe. */
public final class DaemonClient implements AutoCloseable {

    private final GrpcRemoteWalStorageManagerConfig config;
    private final String threadName;
    private final Target target;
    /** Null until the first call, so that a broker without a daemon does not load gRPC. */
    private volatile DaemonChannel channel;

    /** @param threadName the name of the connection's event loop thread */
    public DaemonClient(GrpcRemoteWalStorageManagerConfig config, String threadName) {
        this.config = config;
        this.threadName = threadName;
        target = config.target();
    }

    public boolean socketExists() {
        return Files.exists(Path.of(target.path()));
    }

    /** Opens the Session stream of agent.proto. {@code responses} runs on gRPC's event loop and must not block. */
    public StreamObserver<SessionRequest> session(StreamObserver<SessionResponse> responses) {
        return AgentServiceGrpc.newStub(channel()).session(responses);
    }

    /**
     * Sends the agent's state, and waits for the response.
     *
     * @throws io.grpc.StatusRuntimeException if the call fails
     */
    public void report(ReportAgentRequest state, Duration timeout) {
        AgentServiceGrpc.newBlockingStub(channel()).withDeadlineAfter(timeout).reportAgent(state);
    }

    /** Requests the daemon's status without blocking. The result completes on gRPC's event loop. */
    public CompletableFuture<GetStatusResponse> status(Duration timeout) {
        CompletableFuture<GetStatusResponse> result = new CompletableFuture<>();
        AdminServiceGrpc.newStub(channel()).withDeadlineAfter(timeout)
                .getStatus(GetStatusRequest.newBuilder().setCheckBuckets(true).build(), new StreamObserver<>() {
                    @Override
                    public void onNext(GetStatusResponse status) {
                        result.complete(status);
                    }

                    @Override
                    public void onError(Throwable thrown) {
                        result.completeExceptionally(thrown);
                    }

                    @Override
                    public void onCompleted() {}
                });
        return result;
    }

    /**
     * Disconnects until the next call. It takes no lock, because a gRPC callback may call it while {@link #close} holds the
     * lock and waits for that callback.
     */
    public void disconnect() {
        DaemonChannel current = channel;
        if (current != null) {
            current.disconnect();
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

    private synchronized DaemonChannel channel() {
        if (channel == null) {
            channel = new DaemonChannel(config, threadName);
        }
        return channel;
    }
}
