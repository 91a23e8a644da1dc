// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.relay;

import io.walbridge.agent.pipelining.ProducePipelining;
import io.walbridge.agent.relay.hooks.ClusterView;
import io.walbridge.agent.relay.hooks.LeaderTraffic;
import io.walbridge.agent.upload.RelayUpload;
import io.walbridge.agent.worker.WorkerLoop;
import io.walbridge.proto.v1.AgentResponse;
import io.walbridge.proto.v1.SessionRequest;
import io.walbridge.proto.v1.TopicTraffic;
import io.walbridge.proto.v1.TrafficReport;
import io.walbridge.shim.ProtoMapping;
import org.apache.kafka.common.Uuid;
import org.apache.kafka.common.config.ConfigException;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Set;
import java.util.concurrent.Semaphore;
import java.util.concurrent.TimeUnit;
import java.util.function.Supplier;

/**
 * Decides the {@link LeaderRoutes} twice a second, applies them to the upload and the followers, and reports the
 * leader's traffic to the {@link Storage}.
 */
final class Router implements WorkerLoop.Step {
    private static final Duration INTERVAL = Duration.ofMillis(500);
    /** Applies while the relay is disabled. The reports then have only the clients' traffic. */
    private static final Duration IDLE_INTERVAL = Duration.ofSeconds(1);
    private static final Duration OPEN_BACKOFF = Duration.ofSeconds(10);

    private static final Logger LOG = LoggerFactory.getLogger(Router.class);

    private final Supplier<SessionRequest.Builder> newRequest;
    private final Supplier<Map<Integer, String>> brokerZones;
    private final ClusterView view;
    private final Storage storage;
    private final RelayUpload upload;
    private final Followers followers;
    private final LeaderTraffic traffic;
    private final ProducePipelining pipelining;
    private final Duration maxLag;
    private final Semaphore wakeup;
    private volatile boolean isEnabled;
    private volatile TopicSelector selector = new TopicSelector(Map.of());
    private volatile String openFailure = "the storage manager is not created yet";
    private volatile boolean isWithdrawn;
    private volatile LeaderRoutes applied = LeaderRoutes.NONE;

    // The remaining fields belong to the thread.
    private long sampledAt = System.nanoTime();
    private long reportAt = sampledAt;
    private long openAt = sampledAt;
    /** The routes that apply while the storage manager is available. */
    private LeaderRoutes decided = LeaderRoutes.NONE;
    private boolean hasReported;
    private String loggedFailure;

    /**
     * @param newRequest returns a request with the fields that do not concern the relay
     * @param maxLag a follower that has not caught up with a partition for this long must fetch it directly
     * @param wakeup a permit makes it apply the routes
     */
    Router(Supplier<SessionRequest.Builder> newRequest, Supplier<Map<Integer, String>> brokerZones, ClusterView view,
            Storage storage, RelayUpload upload, Followers followers, LeaderTraffic traffic, ProducePipelining pipelining,
            Duration maxLag, Semaphore wakeup) {
        this.newRequest = newRequest;
        this.brokerZones = brokerZones;
        this.view = view;
        this.storage = storage;
        this.upload = upload;
        this.followers = followers;
        this.traffic = traffic;
        this.pipelining = pipelining;
        this.maxLag = maxLag;
        this.wakeup = wakeup;
    }

    /** Thread-safe. */
    void setEnabled(boolean enable) {
        isEnabled = enable;
        wakeup.release();
    }

    /** Applies from the next decision. Thread-safe. */
    void setSelector(TopicSelector next) {
        selector = next;
    }

    /** Returns why the storage manager cannot serve fetches, or null if it can. Thread-safe. */
    String failure() {
        String failure = openFailure;
        return failure != null ? failure : storage.failure();
    }

    /** Returns the response to {@code walbridge status --cluster}. Thread-safe. */
    AgentResponse status() {
        String failure = openFailure;
        return failure == null || !isEnabled ? storage.status()
                : AgentResponse.newBuilder().setNeedsDaemon(true).setError(failure).build();
    }

    /** Makes all topics direct for good, and returns the ids of those that were relayed. Thread-safe. */
    Set<Uuid> withdraw() {
        Set<Uuid> relayed = applied.topics().keySet();
        isWithdrawn = true;
        wakeup.release();
        return relayed;
    }

    @Override
    public void runOnce() throws InterruptedException {
        wakeup.tryAcquire(reportAt - System.nanoTime(), TimeUnit.NANOSECONDS);
        wakeup.drainPermits();
        boolean enabled = isEnabled;
        if (enabled) {
            open();
        }
        if (System.nanoTime() - reportAt >= 0) {
            reportAt = System.nanoTime() + (enabled ? INTERVAL : IDLE_INTERVAL).toNanos();
            logFailure(enabled && hasReported ? failure() : null);
            decideAndReport(enabled);
        }
        boolean canRelay = enabled && !isWithdrawn && failure() == null;
        apply(canRelay ? decided : LeaderRoutes.NONE);
        if (!enabled) {
            decided = LeaderRoutes.NONE;
            traffic.stop();
            upload.stop();
        }
    }

    private void open() {
        if (openFailure == null || System.nanoTime() - openAt < 0) {
            return;
        }
        try {
            upload.open();
            openFailure = null;
        } catch (RuntimeException | LinkageError e) {
            openFailure = "cannot create the storage manager: " + (e instanceof ConfigException ? e.getMessage() : e);
            openAt = System.nanoTime() + OPEN_BACKOFF.toNanos();
        }
    }

    /** Logs each new failure once. */
    private void logFailure(String failure) {
        if (failure != null && !Objects.equals(failure, loggedFailure)) {
            LOG.warn("Fetches are direct although {} is true: {}", RelayConfig.ENABLE, failure);
        }
        loggedFailure = failure;
    }

    private void decideAndReport(boolean enabled) {
        Map<Integer, String> racks = brokerZones.get();
        if (racks.isEmpty()) {
            return; // The metadata is not loaded yet.
        }
        long now = System.nanoTime();
        Duration interval = Duration.ofNanos(now - sampledAt);
        sampledAt = now;
        TopicSelector current = selector;
        SessionRequest.Builder request = newRequest.get().setEnabled(enabled).putAllRacks(racks)
                .setRoutingConfig(current.description()).addAllFollowers(followers.drain(view::topicName));
        if (enabled) {
            // After a withdrawal, the daemon must not report the direct fetches of selected topics as a fault.
            List<TopicTraffic> topics = isWithdrawn ? List.of() : traffic.sample(current::resolve, maxLag);
            Set<Integer> readers = LeaderRoutes.readers(followers.withRelayEnabled(), racks, request.getBrokerId());
            decided = LeaderRoutes.decide(topics, readers);
            request.setTraffic(describe(topics, interval));
        }
        storage.report(request.build());
        hasReported = true;
    }

    private TrafficReport describe(List<TopicTraffic> topics, Duration interval) {
        TrafficReport.Builder report = TrafficReport.newBuilder()
                .setIntervalMillis((int) interval.toMillis())
                .setReplicaFetchers(view.config().getInt("num.replica.fetchers"));
        for (TopicTraffic topic : topics) {
            boolean isRelayed = decided.topics().containsKey(ProtoMapping.uuid(topic.getTopicId()));
            report.addTopics(topic.toBuilder().setRelayed(isRelayed));
        }
        return report.build();
    }

    private void apply(LeaderRoutes routes) {
        if (!routes.topics().equals(applied.topics())) {
            upload.setTopics(routes.directPartitions());
            pipelining.setTopics(routes.names());
        }
        followers.setRoutes(routes.byFollower());
        applied = routes;
    }
}
