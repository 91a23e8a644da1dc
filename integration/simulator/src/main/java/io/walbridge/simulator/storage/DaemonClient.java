// SPDX-License-Identifier: Apache-2.0
package io.walbridge.simulator.storage;

import io.grpc.Status;
import io.grpc.stub.ClientCallStreamObserver;
import io.grpc.stub.StreamObserver;
import io.walbridge.proto.v1.GetStatusResponse;
import io.walbridge.proto.v1.ReportAgentRequest;
import io.walbridge.proto.v1.ReportAgentResponse;
import io.walbridge.proto.v1.SessionRequest;
import io.walbridge.proto.v1.SessionResponse;
import io.walbridge.proto.v1.StoreGroupsRequest;
import io.walbridge.shim.GrpcRemoteWalStorageManagerConfig;
import org.apache.kafka.server.log.remote.storage.RemoteStorageException;

import java.time.Duration;
import java.util.concurrent.CompletableFuture;

/** Takes the place of the agent's DaemonClient. It sends the heartbeats of server/relay/session.go, and one after each report. */
public final class DaemonClient implements AutoCloseable {
    private final StorageHost host = ObjectStorage.current().localHost();
    private final BackupClient backup;

    public DaemonClient(GrpcRemoteWalStorageManagerConfig config, String threadName) {
        backup = new BackupClient(config);
    }

    public ReportAgentResponse report(ReportAgentRequest state, Duration timeout) {
        try {
            return backup.report(state);
        } catch (RemoteStorageException e) {
            throw Status.UNAVAILABLE.withCause(e).asRuntimeException();
        }
    }

    public void storeGroups(StoreGroupsRequest part) {
        throw new UnsupportedOperationException("the simulator has no groups");
    }

    public boolean socketExists() {
        return true;
    }

    public StreamObserver<SessionRequest> session(StreamObserver<SessionResponse> responses) {
        Session session = new Session(responses);
        new Thread(session::sendHeartbeats, "daemon-session").start();
        return session;
    }

    public CompletableFuture<GetStatusResponse> status(Duration timeout) {
        return CompletableFuture.completedFuture(GetStatusResponse.getDefaultInstance());
    }

    public void disconnect() {}

    @Override
    public void close() {}

    @Override
    public String toString() {
        return "simulated daemon";
    }

    private final class Session extends ClientCallStreamObserver<SessionRequest> {
        private final StreamObserver<SessionResponse> responses;
        private final int exitsBefore = host.exits();
        private boolean isCancelled;

        Session(StreamObserver<SessionResponse> responses) {
            this.responses = responses;
        }

        private void sendHeartbeats() {
            try {
                while (!isCancelled && host.process() != StorageHost.ProcessState.EXITED && host.exits() == exitsBefore) {
                    if (host.process() != StorageHost.ProcessState.HUNG) {
                        responses.onNext(host.heartbeat());
                    }
                    host.awaitChange(host.isActive() ? DaemonConstants.ACTIVE_HEARTBEAT : DaemonConstants.IDLE_HEARTBEAT);
                }
            } catch (InterruptedException e) {
                Thread.currentThread().interrupt();
            }
            Status status = isCancelled ? Status.CANCELLED : Status.UNAVAILABLE;
            responses.onError(status.withDescription("the session has ended").asRuntimeException());
        }

        @Override
        public boolean isReady() {
            return host.process() != StorageHost.ProcessState.HUNG;
        }

        @Override
        public void cancel(String message, Throwable cause) {
            isCancelled = true;
        }

        @Override
        public void onNext(SessionRequest report) {
            host.onReport();
        }

        @Override
        public void onError(Throwable thrown) {
            isCancelled = true;
        }

        @Override
        public void onCompleted() {
            isCancelled = true;
        }

        @Override
        public void setOnReadyHandler(Runnable handler) {}

        @Override
        public void disableAutoInboundFlowControl() {}

        @Override
        public void request(int count) {}

        @Override
        public void setMessageCompression(boolean enable) {}
    }
}
