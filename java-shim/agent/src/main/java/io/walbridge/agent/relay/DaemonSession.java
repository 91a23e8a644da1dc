// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.relay;

import io.grpc.Status;
import io.grpc.stub.ClientCallStreamObserver;
import io.grpc.stub.StreamObserver;
import io.walbridge.agent.worker.WorkerLoop;
import io.walbridge.proto.v1.FetchedTraffic;
import io.walbridge.proto.v1.Routes;
import io.walbridge.proto.v1.SessionRequest;
import io.walbridge.proto.v1.SessionResponse;
import io.walbridge.proto.v1.TrafficReport;
import io.walbridge.shim.RelayClient;
import org.apache.kafka.common.Uuid;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

import java.time.Duration;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.Semaphore;
import java.util.concurrent.TimeUnit;
import java.util.function.Consumer;
import java.util.function.Function;
import java.util.function.LongSupplier;

/**
 * Maintains the Session stream to the local daemon, and enforces the heartbeat and fetch timeouts. The stream stays
 * open even if this broker's own fetches are direct, because the daemon needs the cluster metadata to serve other
 * followers.
 */
final class DaemonSession implements WorkerLoop.Step {
    private static final Duration MIN_INTERVAL = Duration.ofMillis(10);
    /** The check interval while no fetch is relayed. It is halved while reconnecting with the relay enabled. */
    private static final Duration IDLE_INTERVAL = Duration.ofSeconds(1);
    private static final Duration REJECTION_BACKOFF = Duration.ofSeconds(10);

    private static final Logger LOG = LoggerFactory.getLogger(DaemonSession.class);

    private final LongSupplier nanoClock;
    private final RelayClient daemon;
    private final Function<Boolean, SessionRequest> view;
    private final Function<Boolean, Optional<TrafficReport>> traffic;
    private final Function<Uuid, String> topicNames;
    private final Consumer<SessionResponse> leaderSide;
    private final RoutingTable routing;
    private final FetcherConnections fetchers;
    private final Semaphore wakeup;
    private final HeartbeatMonitor heartbeat;

    private volatile ResponseObserver responses;
    private StreamObserver<SessionRequest> requests;
    private SessionRequest sent;
    private volatile boolean reportTraffic;
    private volatile long reconnectAt;
    private volatile String error = "";
    private String loggedError = "";

    /**
     * @param view returns the cluster metadata, given whether the relay is enabled
     * @param traffic see {@link TrafficReporter#poll}
     * @param leaderSide receives every response, and one with empty local routes when the stream ends
     * @param wakeup a permit triggers a check
     */
    DaemonSession(RelayClient daemon, Function<Boolean, SessionRequest> view,
            Function<Boolean, Optional<TrafficReport>> traffic, Function<Uuid, String> topicNames,
            Consumer<SessionResponse> leaderSide, RoutingTable routing, FetcherConnections fetchers, Semaphore wakeup,
            LongSupplier nanoClock) {
        this.nanoClock = nanoClock;
        this.daemon = daemon;
        this.view = view;
        this.traffic = traffic;
        this.topicNames = topicNames;
        this.leaderSide = leaderSide;
        this.routing = routing;
        this.fetchers = fetchers;
        this.wakeup = wakeup;
        reconnectAt = nanoClock.getAsLong();
        heartbeat = new HeartbeatMonitor(reconnectAt);
    }

    @Override
    public void runOnce() throws InterruptedException {
        long now = nanoClock.getAsLong();
        long wait = nanosUntilCheck(now);
        wakeup.tryAcquire(wait, TimeUnit.NANOSECONDS);
        wakeup.drainPermits();
        check(now + wait);
    }

    /** Enforces the timeouts and sends pending updates; {@code due} is when this check was scheduled. */
    void check(long due) {
        if (heartbeat.isExpired(due, nanoClock.getAsLong())) {
            if (responses != null) {
                routing.close("the daemon missed its heartbeat");
            }
            fetchers.abort();
        }
        fetchers.removeDeadThreads();
        fetchers.abortOverdue();
        if (responses == null) {
            fetchers.meter().reset(); // The next daemon would attribute these bytes to its first second.
        }
        sendUpdate(view.apply(routing.isEnabled()).toBuilder().putAllFallbacks(routing.fallbacks()).build());
        logError();
    }

    private long nanosUntilCheck(long now) {
        if (fetchers.anyRelayed()) {
            return Math.max(heartbeat.nanosLeft(now), MIN_INTERVAL.toNanos());
        }
        if (reportTraffic) {
            return TrafficReporter.INTERVAL.toNanos();
        }
        return routing.isEnabled() && responses == null ? IDLE_INTERVAL.toNanos() / 2 : IDLE_INTERVAL.toNanos();
    }

    private void sendUpdate(SessionRequest request) {
        if (request.getBrokersCount() == 0) {
            return;
        }
        if (responses == null && nanoClock.getAsLong() - reconnectAt >= 0) {
            if (!daemon.socketExists()) {
                error = "cannot find the Unix socket of the " + daemon;
                return;
            }
            sent = null;
            responses = new ResponseObserver();
            requests = daemon.session(responses);
        }
        if (responses == null) {
            return;
        }
        if (request.getEnabled()) {
            fetchers.warmUp();
        }
        // gRPC would buffer messages for a frozen daemon without limit.
        if (sent != null && requests instanceof ClientCallStreamObserver<?> call && !call.isReady()) {
            return;
        }
        Optional<TrafficReport> report = traffic.apply(reportTraffic);
        // While there are traffic reports, the fetched bytes share their messages.
        List<FetchedTraffic> fetched = report.isEmpty() && reportTraffic ? List.of()
                : fetchers.meter().drain(topicNames, request.getEnabled());
        if (report.isPresent() || !fetched.isEmpty() || !request.equals(sent)) {
            SessionRequest.Builder update = request.toBuilder().addAllFetched(fetched);
            report.ifPresent(update::setTraffic);
            if (sent != null && request.getCredentials().equals(sent.getCredentials())) {
                update.clearCredentials();
            }
            requests.onNext(update.build());
            sent = request;
        }
    }

    /** Logs each new error once, and only while the relay is enabled. */
    private void logError() {
        String current = routing.isEnabled() ? error : "";
        if (!current.equals(loggedError) && !current.isEmpty()) {
            LOG.warn("Fetches are direct although {} is true: {}", RelayConfig.ENABLE, current);
        }
        loggedError = current;
    }

    /** Cancels the stream. Must not run concurrently with {@link #runOnce}. */
    void close() {
        if (responses != null) {
            ((ClientCallStreamObserver<SessionRequest>) requests).cancel("the broker is shutting down", null);
        }
    }

    /** Runs on gRPC's event loop. */
    private final class ResponseObserver implements StreamObserver<SessionResponse> {
        @Override
        public void onNext(SessionResponse response) {
            heartbeat.record(nanoClock.getAsLong(), Duration.ofMillis(response.getHeartbeatTimeoutMillis()));
            routing.update(response);
            leaderSide.accept(response);
            if (reportTraffic != response.getReportTraffic()) {
                reportTraffic = response.getReportTraffic();
                wakeup.release();
            }
            error = "";
        }

        @Override
        public void onError(Throwable thrown) {
            Status status = Status.fromThrowable(thrown);
            if (status.getCode() == Status.Code.UNAVAILABLE) {
                String cause = status.getCause() == null ? "" : ": " + status.getCause();
                onClosed(daemon + ": " + status.getDescription() + cause, Duration.ZERO);
                return;
            }
            onClosed(status.getCode() == Status.Code.UNIMPLEMENTED ? "the " + daemon + " has an empty relay.listen"
                    : daemon + ": " + status.getCode() + ": " + status.getDescription(), REJECTION_BACKOFF);
            daemon.disconnect();
        }

        @Override
        public void onCompleted() {
            onClosed(daemon + " closed the session", Duration.ZERO);
        }

        private void onClosed(String reason, Duration backoff) {
            routing.close(reason);
            leaderSide.accept(SessionResponse.newBuilder().setLocalRoutes(Routes.getDefaultInstance()).build());
            reportTraffic = false;
            error = reason;
            reconnectAt = nanoClock.getAsLong() + backoff.toNanos();
            responses = null;
        }
    }
}
