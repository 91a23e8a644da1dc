// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.relay;

import io.grpc.Status;
import io.grpc.stub.ClientCallStreamObserver;
import io.grpc.stub.StreamObserver;
import io.walbridge.agent.daemon.DaemonClient;
import io.walbridge.agent.daemon.DaemonErrors;
import io.walbridge.proto.v1.SessionRequest;
import io.walbridge.proto.v1.SessionResponse;

import java.time.Duration;

/**
 * The {@link Storage} of the shim. It keeps one Session stream to the local daemon open: each request reports the broker's state,
 * and each response carries the pacing and is also a heartbeat.
 *
 * <p>The router's thread opens the stream and writes to it. Responses arrive on gRPC's event loop. Any thread may read the state.
 */
final class DaemonSession implements Storage {
    /** The daemon is unavailable after this long without a heartbeat. An idle daemon sends a heartbeat every second. */
    private static final Duration IDLE_TIMEOUT = Duration.ofSeconds(3);
    /** The slowest transfer that the daemon allows for, as in Policy.Timeout of server/cost/costmodel. */
    private static final long MIN_BYTES_PER_MS = 33_000;
    /** How long to wait before reconnecting to a daemon that has rejected the session, such as the daemon of another broker. */
    private static final Duration REJECTION_BACKOFF = Duration.ofSeconds(10);
    /** The pacing while the daemon is unavailable. Its inline reason stops the withholding of records. */
    private static final SessionResponse UNAVAILABLE_PACING = SessionResponse.newBuilder()
            .setCopyIntervalMicros(25_000)
            .setObjectBytes(1 << 20)
            .setInlineReason(Reasons.STORE_UNAVAILABLE)
            .build();

    private final DaemonClient daemon;
    private final Runnable onAvailabilityChange;

    /** Why the daemon is unavailable, or null while it is available. */
    private volatile Failure failure = Failure.unavailable("the daemon has not responded yet");
    /** The daemon's latest response. */
    private volatile SessionResponse pacing = UNAVAILABLE_PACING;
    private volatile long lastHeartbeat = System.nanoTime();
    /** The earliest time at which a closed stream is reopened. */
    private volatile long reconnectAt = lastHeartbeat;
    private volatile boolean isStreamOpen;
    /** The sending side of the stream. It belongs to the router's thread. */
    private ClientCallStreamObserver<SessionRequest> requests;

    /** @param onAvailabilityChange called when the daemon has become available or unavailable; must not block */
    DaemonSession(DaemonClient daemon, Runnable onAvailabilityChange) {
        this.daemon = daemon;
        this.onAvailabilityChange = onAvailabilityChange;
    }

    @Override
    public void report(SessionRequest state) {
        long now = System.nanoTime();
        if (isStreamOpen) {
            send(state, now);
        } else if (!daemon.socketExists()) {
            setFailure(Failure.unavailable(DaemonErrors.describeMissingSocket(daemon)));
        } else if (now - reconnectAt >= 0) {
            openStream(state, now);
        }
    }

    private void send(SessionRequest state, long now) {
        if (now - lastHeartbeat > IDLE_TIMEOUT.toNanos()) {
            markHeartbeatMissed();
        }
        // The report is dropped otherwise, because gRPC would buffer messages for a frozen daemon without limit.
        if (requests.isReady()) {
            requests.onNext(state);
        }
    }

    private void openStream(SessionRequest firstState, long now) {
        lastHeartbeat = now;
        isStreamOpen = true;
        requests = (ClientCallStreamObserver<SessionRequest>) daemon.session(new ResponseObserver());
        requests.onNext(firstState);
    }

    @Override
    public SessionResponse pacing() {
        return failure == null ? pacing : UNAVAILABLE_PACING;
    }

    /**
     * This timeout is the last resort, for a stuck thread of the agent. The daemon has its own, shorter timeout, and missing
     * heartbeats reveal a daemon that hangs.
     */
    @Override
    public Duration fetchTimeout(long bytes) {
        long latencyMs = pacing.getWithholdMillis();
        long transferMs = bytes / MIN_BYTES_PER_MS;
        return HEARTBEAT_TIMEOUT.plusMillis(latencyMs).plusMillis(transferMs);
    }

    @Override
    public Failure failure() {
        return failure;
    }

    @Override
    public long lastHeartbeat() {
        return lastHeartbeat;
    }

    @Override
    public void markHeartbeatMissed() {
        if (isStreamOpen) {
            setFailure(Failure.unavailable("the " + daemon + " missed its heartbeat"));
        }
    }

    /** Returns why the daemon has suspended the relay, or null if it has not. */
    static Failure suspensionOf(SessionResponse response) {
        return switch (response.getInlineReason()) {
            case Reasons.NAT_ROUTE -> new Failure(Reasons.NAT_ROUTE, "the host reaches the buckets through a NAT gateway");
            case Reasons.ROUTE_CHECK -> new Failure(Reasons.ROUTE_CHECK, "the daemon is checking its route to the buckets");
            default -> null;
        };
    }

    /** @param newFailure null if the daemon is available */
    private void setFailure(Failure newFailure) {
        boolean wasAvailable = failure == null;
        failure = newFailure;
        boolean isAvailable = newFailure == null;
        if (wasAvailable != isAvailable) {
            onAvailabilityChange.run();
        }
    }

    /** Must not run concurrently with {@link #report}. */
    @Override
    public void close() {
        if (isStreamOpen) {
            requests.cancel("the broker is shutting down", null);
        }
        daemon.close();
    }

    /** The receiving side of the stream. It runs on gRPC's event loop. */
    private final class ResponseObserver implements StreamObserver<SessionResponse> {
        @Override
        public void onNext(SessionResponse response) {
            lastHeartbeat = System.nanoTime();
            pacing = response;
            setFailure(suspensionOf(response));
        }

        @Override
        public void onError(Throwable error) {
            boolean isUnreachable = Status.fromThrowable(error).getCode() == Status.Code.UNAVAILABLE;
            if (isUnreachable) {
                onClosed(DaemonErrors.describe(daemon, error), Duration.ZERO);
            } else {
                onClosed(DaemonErrors.describe(daemon, error), REJECTION_BACKOFF);
                daemon.disconnect();
            }
        }

        @Override
        public void onCompleted() {
            onClosed("the " + daemon + " closed the session", Duration.ZERO);
        }

        private void onClosed(String reason, Duration reconnectBackoff) {
            reconnectAt = System.nanoTime() + reconnectBackoff.toNanos();
            setFailure(Failure.unavailable(reason));
            isStreamOpen = false;
        }
    }
}
