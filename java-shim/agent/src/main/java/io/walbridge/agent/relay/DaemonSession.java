// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.relay;

import io.grpc.Status;
import io.grpc.stub.ClientCallStreamObserver;
import io.grpc.stub.StreamObserver;
import io.walbridge.proto.v1.AgentResponse;
import io.walbridge.proto.v1.SessionRequest;
import io.walbridge.proto.v1.SessionResponse;
import io.walbridge.shim.RelayClient;

import java.time.Duration;
import java.util.concurrent.atomic.AtomicBoolean;

/** The shim's {@link Storage}: maintains the Session stream to the local daemon. */
final class DaemonSession implements Storage {
    /** An idle daemon sends a heartbeat every second. */
    private static final Duration IDLE_TIMEOUT = Duration.ofSeconds(3);
    /** The slowest transfer that the daemon allows for, as in Policy.Timeout of server/relay/inlinepolicy. */
    private static final long MIN_BYTES_PER_MS = 33_000;
    private static final Duration REJECTION_BACKOFF = Duration.ofSeconds(10);
    private static final Duration STATUS_TIMEOUT = Duration.ofSeconds(2);
    private static final Duration STATUS_TTL = Duration.ofSeconds(1);
    private static final SessionResponse UNAVAILABLE = SessionResponse.newBuilder().setUploadIntervalMicros(25_000)
            .setObjectBytes(1 << 20).setInlineReason(Reasons.STORE_UNAVAILABLE).build();

    private final RelayClient daemon;
    private final Runnable onChange;
    private final AtomicBoolean isQuerying = new AtomicBoolean();
    private volatile String failure = "the daemon has not responded yet";
    private volatile SessionResponse pacing = UNAVAILABLE;
    private volatile long lastHeartbeat = System.nanoTime();
    private volatile long reconnectAt = lastHeartbeat;
    private volatile boolean isOpen;
    private volatile boolean isEnabled;
    private volatile AgentResponse status;
    private volatile long statusExpiresAt = lastHeartbeat;
    private ClientCallStreamObserver<SessionRequest> requests;

    /** @param onChange called when the daemon has become available or unavailable; must not block */
    DaemonSession(RelayClient daemon, Runnable onChange) {
        this.daemon = daemon;
        this.onChange = onChange;
    }

    @Override
    public void report(SessionRequest state) {
        isEnabled = state.getEnabled();
        long now = System.nanoTime();
        if (isOpen) {
            if (now - lastHeartbeat > IDLE_TIMEOUT.toNanos()) {
                markSilent();
            }
            if (requests.isReady()) { // gRPC would buffer messages for a frozen daemon without limit.
                requests.onNext(state);
            }
        } else if (!daemon.socketExists()) {
            setFailure(noSocket());
        } else if (now - reconnectAt >= 0) {
            lastHeartbeat = now;
            isOpen = true;
            requests = (ClientCallStreamObserver<SessionRequest>) daemon.session(new ResponseObserver());
            requests.onNext(state);
        }
    }

    @Override
    public SessionResponse pacing() {
        return failure == null ? pacing : UNAVAILABLE;
    }

    /** The daemon has its own, shorter timeout, and heartbeats detect a hang. This one covers a stuck thread of the agent. */
    @Override
    public Duration fetchTimeout(long bytes) {
        return HEARTBEAT_TIMEOUT.plusMillis(pacing.getWithholdMillis()).plusMillis(bytes / MIN_BYTES_PER_MS);
    }

    @Override
    public String failure() {
        return failure;
    }

    @Override
    public long lastHeartbeat() {
        return lastHeartbeat;
    }

    @Override
    public void markSilent() {
        if (isOpen) {
            setFailure("the " + daemon + " missed its heartbeat");
        }
    }

    private void setFailure(String next) {
        String previous = failure;
        failure = next;
        if ((previous == null) != (next == null)) {
            onChange.run();
        }
    }

    /** A request handler must not wait for the daemon, so the client repeats its request until there is a result. */
    @Override
    public AgentResponse status() {
        if (!daemon.socketExists()) { // The first call loads gRPC, which takes seconds on a busy host.
            return AgentResponse.newBuilder().setNeedsDaemon(isEnabled).setError(noSocket()).build();
        }
        if (System.nanoTime() - statusExpiresAt < 0) {
            return status;
        }
        if (isQuerying.compareAndSet(false, true)) {
            daemon.status(STATUS_TIMEOUT).whenComplete((response, thrown) -> {
                AgentResponse.Builder result = AgentResponse.newBuilder().setNeedsDaemon(isEnabled);
                String known = failure;
                status = (thrown == null ? result.setStatus(response.getRelay())
                        : result.setError(known != null ? known : describe(thrown))).build();
                statusExpiresAt = System.nanoTime() + STATUS_TTL.toNanos();
                isQuerying.set(false);
            });
        }
        return AgentResponse.newBuilder().setPending(true).build();
    }

    private String noSocket() {
        return "cannot find the Unix socket of the " + daemon;
    }

    private String describe(Throwable thrown) {
        Status error = Status.fromThrowable(thrown);
        if (error.getCode() == Status.Code.DEADLINE_EXCEEDED) {
            return "the " + daemon + " timed out";
        }
        return daemon + ": " + (error.getCause() == null ? error.getDescription() : error.getCause().getMessage());
    }

    /** Must not run concurrently with {@link #report}. */
    @Override
    public void close() {
        if (isOpen) {
            requests.cancel("the broker is shutting down", null);
        }
        daemon.close();
    }

    /** Runs on gRPC's event loop. */
    private final class ResponseObserver implements StreamObserver<SessionResponse> {
        @Override
        public void onNext(SessionResponse response) {
            lastHeartbeat = System.nanoTime();
            pacing = response;
            setFailure(null);
        }

        @Override
        public void onError(Throwable thrown) {
            boolean isRejected = Status.fromThrowable(thrown).getCode() != Status.Code.UNAVAILABLE;
            onClosed(describe(thrown), isRejected ? REJECTION_BACKOFF : Duration.ZERO);
            if (isRejected) {
                daemon.disconnect();
            }
        }

        @Override
        public void onCompleted() {
            onClosed("the " + daemon + " closed the session", Duration.ZERO);
        }

        private void onClosed(String reason, Duration backoff) {
            reconnectAt = System.nanoTime() + backoff.toNanos();
            setFailure(reason);
            isOpen = false;
        }
    }
}
