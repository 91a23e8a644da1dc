// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.relay;

import io.grpc.Status;
import io.grpc.stub.ClientCallStreamObserver;
import io.grpc.stub.StreamObserver;
import io.walbridge.agent.worker.WorkerLoop;
import io.walbridge.proto.v1.SessionRequest;
import io.walbridge.proto.v1.SessionResponse;
import io.walbridge.proto.v1.TrafficReport;
import io.walbridge.shim.RelayClient;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

import java.time.Duration;
import java.util.Optional;
import java.util.concurrent.Semaphore;
import java.util.concurrent.TimeUnit;
import java.util.function.Function;
import java.util.function.LongSupplier;

/**
 * Maintains the Session stream to the local daemon, and enforces the heartbeat and fetch timeouts. The stream stays
 * open even if this broker's own fetches are direct, because the daemon needs the cluster metadata to serve other
 * followers.
 */
final class Guide implements WorkerLoop.Step {
    private static final Duration SHORTEST = Duration.ofMillis(10);
    /** The check interval while no fetch is relayed. It is halved while reconnecting with the relay enabled. */
    private static final Duration IDLE = Duration.ofSeconds(1);
    private static final Duration AFTER_REFUSAL = Duration.ofSeconds(10);

    private static final Logger LOG = LoggerFactory.getLogger(Guide.class);

    private final LongSupplier nanoClock;
    private final RelayClient daemon;
    private final Function<Boolean, SessionRequest> view;
    private final Function<Boolean, Optional<TrafficReport>> traffic;
    private final Paths paths;
    private final Fetchers fetchers;
    private final Semaphore woken;
    private final Heartbeat heartbeat;

    private volatile Answers answers;
    private StreamObserver<SessionRequest> requests;
    private SessionRequest sent;
    private volatile boolean reportTraffic;
    private volatile long openAgain;
    private volatile String trouble = "";
    private String reported = "";

    /**
     * @param view returns the cluster metadata, given whether the relay is enabled
     * @param traffic see {@link TrafficReporter#poll}
     * @param wakeup a permit triggers a check
     */
    Guide(RelayClient daemon, Function<Boolean, SessionRequest> view, Function<Boolean, Optional<TrafficReport>> traffic,
          Paths paths, Fetchers fetchers, Semaphore woken, LongSupplier nanoClock) {
        this.nanoClock = nanoClock;
        this.daemon = daemon;
        this.view = view;
        this.traffic = traffic;
        this.paths = paths;
        this.fetchers = fetchers;
        this.woken = woken;
        openAgain = nanoClock.getAsLong();
        heartbeat = new Heartbeat(openAgain);
    }

    @Override
    public void take() throws InterruptedException {
        long now = nanoClock.getAsLong();
        long wait = pause(now);
        woken.tryAcquire(wait, TimeUnit.NANOSECONDS);
        woken.drainPermits();
        check(now + wait);
    }

    /** Enforces the timeouts and sends pending updates; {@code due} is when this check was scheduled. */
    void check(long due) {
        if (heartbeat.isSilent(due, nanoClock.getAsLong())) {
            if (answers != null) {
                paths.close("the daemon missed its heartbeat");
            }
            fetchers.cut();
        }
        fetchers.clean();
        fetchers.cutOverdue();
        tell(view.apply(paths.enabled()).toBuilder().putAllFallbacks(paths.fallbacks()).build());
        report();
    }

    private long pause(long now) {
        if (fetchers.anyRelayed()) {
            return Math.max(heartbeat.nanosLeft(now), SHORTEST.toNanos());
        }
        if (reportTraffic) {
            return TrafficReporter.INTERVAL.toNanos();
        }
        return paths.enabled() && answers == null ? IDLE.toNanos() / 2 : IDLE.toNanos();
    }

    private void tell(SessionRequest now) {
        if (now.getBrokersCount() == 0) {
            return;
        }
        if (answers == null && nanoClock.getAsLong() - openAgain >= 0) {
            if (!daemon.isThere()) {
                trouble = "cannot find the Unix socket of the " + daemon;
                return;
            }
            sent = null;
            answers = new Answers();
            requests = daemon.session(answers);
        }
        if (answers == null) {
            return;
        }
        if (now.getEnabled()) {
            fetchers.warmUp();
        }
        // gRPC would buffer messages for a frozen daemon without limit.
        if (sent != null && requests instanceof ClientCallStreamObserver<?> call && !call.isReady()) {
            return;
        }
        Optional<TrafficReport> report = traffic.apply(reportTraffic);
        if (report.isPresent() || !now.equals(sent)) {
            requests.onNext(report.map(due -> now.toBuilder().setTraffic(due).build()).orElse(now));
            sent = now;
        }
    }

    /** Logs each new error once, and only while the relay is enabled. */
    private void report() {
        String now = paths.enabled() ? trouble : "";
        if (!now.equals(reported) && !now.isEmpty()) {
            LOG.warn("Fetches are direct although {} is true: {}", RelayConfig.ENABLE, now);
        }
        reported = now;
    }

    /** Cancels the stream. Must not run concurrently with {@link #runOnce}. */
    void close() {
        if (answers != null) {
            ((ClientCallStreamObserver<SessionRequest>) requests).cancel("the broker is shutting down", null);
        }
    }

    /** Runs on gRPC's event loop. */
    private final class Answers implements StreamObserver<SessionResponse> {
        @Override
        public void onNext(SessionResponse response) {
            heartbeat.beats(nanoClock.getAsLong(), Duration.ofMillis(response.getHeartbeatTimeoutMillis()));
            paths.update(response);
            if (reportTraffic != response.getReportTraffic()) {
                reportTraffic = response.getReportTraffic();
                woken.release();
            }
            trouble = "";
        }

        @Override
        public void onError(Throwable thrown) {
            Status status = Status.fromThrowable(thrown);
            if (status.getCode() == Status.Code.UNAVAILABLE) {
                String cause = status.getCause() == null ? "" : ": " + status.getCause();
                end(daemon + ": " + status.getDescription() + cause, Duration.ZERO);
                return;
            }
            end(status.getCode() == Status.Code.UNIMPLEMENTED ? "the " + daemon + " has no relay.listen"
                    : daemon + ": " + status.getCode() + ": " + status.getDescription(), AFTER_REFUSAL);
            daemon.disconnect();
        }

        @Override
        public void onCompleted() {
            end(daemon + " closed the session", Duration.ZERO);
        }

        private void end(String why, Duration pause) {
            paths.close(why);
            reportTraffic = false;
            trouble = why;
            openAgain = nanoClock.getAsLong() + pause.toNanos();
            answers = null;
        }
    }
}
