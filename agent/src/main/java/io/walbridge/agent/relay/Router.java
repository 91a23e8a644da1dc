// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.relay;

import io.walbridge.agent.relay.Storage.Failure;
import io.walbridge.agent.relay.hooks.ClusterView;
import io.walbridge.agent.relay.hooks.LeaderTraffic;
import io.walbridge.agent.worker.WorkerLoop;
import io.walbridge.proto.v1.ClientTraffic;
import io.walbridge.proto.v1.SessionRequest;
import io.walbridge.proto.v1.TopicTraffic;
import io.walbridge.shim.ProtoMapping;
import org.apache.kafka.common.Uuid;
import org.apache.kafka.common.config.ConfigException;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.Semaphore;
import java.util.concurrent.TimeUnit;
import java.util.function.Consumer;
import java.util.function.Supplier;

/**
 * The leader's control loop. Twice a second it decides the {@link LeaderRoutes}, and reports the leader's traffic to the
 * {@link Storage}. It applies the routes to the upload, to produce pipelining and to the followers. While the storage manager is
 * unavailable, it applies no routes, so that all topics are direct.
 *
 * <p>It runs on the thread {@code walbridge-relay}. Other threads may call only the methods that are marked as thread-safe.
 */
final class Router implements WorkerLoop.Step {
    private static final Duration REPORT_INTERVAL = Duration.ofMillis(500);
    /** The interval while the relay is disabled. The reports then have only the clients' traffic. */
    private static final Duration DISABLED_REPORT_INTERVAL = Duration.ofSeconds(1);
    /** The time between two attempts to create the storage manager. */
    private static final Duration OPEN_BACKOFF = Duration.ofSeconds(10);
    private static final Failure NOT_CREATED = Failure.unavailable("the storage manager is not created yet");

    private static final Logger LOG = LoggerFactory.getLogger(Router.class);

    private final int brokerId;
    private final Supplier<ClientTraffic> clients;
    private final Supplier<Map<Integer, String>> brokerZones;
    private final ClusterView view;
    private final Storage storage;
    private final RelayUpload upload;
    private final Followers followers;
    private final LeaderTraffic traffic;
    private final Consumer<Set<String>> onRelayedTopics;
    private final Duration maxLag;
    private final Semaphore wakeup;

    private volatile boolean isEnabled;
    private volatile TopicSelector selector = new TopicSelector(Map.of());
    /** Why the storage manager does not exist, or null once it has been created. */
    private volatile Failure openFailure = NOT_CREATED;
    /** Whether a controlled shutdown has made all topics direct. */
    private volatile boolean isWithdrawn;
    /** The routes that are in effect: either {@link #decided}, or none. */
    private volatile LeaderRoutes applied = LeaderRoutes.NONE;

    // The remaining fields belong to the router's thread.
    private long sampledAt = System.nanoTime();
    private long nextReportAt = sampledAt;
    private long nextOpenAt = sampledAt;
    /** The routes that apply while the storage manager is available. */
    private LeaderRoutes decided = LeaderRoutes.NONE;
    /** The last decision, or null. It is not repeated while all topics are quiet. */
    private Decision decision;
    /** The first report opens the session with the daemon, so a failure before that report is not worth a warning. */
    private boolean hasReported;
    private Failure loggedFailure;

    private record Decision(List<TopicTraffic> topics, Set<Integer> readers, LeaderRoutes routes, List<TopicTraffic> reported) {}

    /**
     * @param clients returns the traffic of the clients, which the reports also carry
     * @param brokerZones returns the zone of each broker, by id
     * @param maxLag a follower that has not caught up with a partition for this long must fetch it directly
     * @param wakeup a permit makes the router apply the routes before the next report is due
     */
    Router(int brokerId, Supplier<ClientTraffic> clients, Supplier<Map<Integer, String>> brokerZones, ClusterView view,
            Storage storage, RelayUpload upload, Followers followers, LeaderTraffic traffic, Consumer<Set<String>> onRelayedTopics,
            Duration maxLag, Semaphore wakeup) {
        this.brokerId = brokerId;
        this.clients = clients;
        this.brokerZones = brokerZones;
        this.view = view;
        this.storage = storage;
        this.upload = upload;
        this.followers = followers;
        this.traffic = traffic;
        this.onRelayedTopics = onRelayedTopics;
        this.maxLag = maxLag;
        this.wakeup = wakeup;
    }

    /** Thread-safe. */
    void setEnabled(boolean enable) {
        isEnabled = enable;
        wakeup.release();
    }

    /** Sets the topic selection for the next decision. Thread-safe. */
    void setSelector(TopicSelector newSelector) {
        selector = newSelector;
    }

    /** Returns why the storage manager cannot serve fetches, or null if it can. Thread-safe. */
    Failure failure() {
        Failure failure = openFailure;
        return failure != null ? failure : storage.failure();
    }

    /** Returns why the latest attempt to create the storage manager has failed, if it has. Thread-safe. */
    Optional<String> startFailure() {
        return Optional.ofNullable(openFailure).filter(failure -> !failure.equals(NOT_CREATED)).map(Failure::detail);
    }

    /** Makes all topics direct until the broker restarts, and returns the ids of the topics that were relayed. Thread-safe. */
    Set<Uuid> withdraw() {
        Set<Uuid> relayedTopics = applied.topics().keySet();
        isWithdrawn = true;
        wakeup.release();
        return relayedTopics;
    }

    @Override
    public void runOnce() throws InterruptedException {
        wakeup.tryAcquire(nextReportAt - System.nanoTime(), TimeUnit.NANOSECONDS);
        wakeup.drainPermits();

        boolean enabled = isEnabled; // The whole pass uses one value.
        if (enabled) {
            openStorageManager();
        }
        if (System.nanoTime() - nextReportAt >= 0) {
            Duration interval = enabled ? REPORT_INTERVAL : DISABLED_REPORT_INTERVAL;
            nextReportAt = System.nanoTime() + interval.toNanos();
            Failure failureToLog = enabled && hasReported ? failure() : null;
            logIfNew(failureToLog);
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

    /** Creates the storage manager, unless it exists or the previous attempt has just failed. */
    private void openStorageManager() {
        if (openFailure == null || System.nanoTime() - nextOpenAt < 0) {
            return;
        }
        try {
            upload.open();
            openFailure = null;
        } catch (RuntimeException | LinkageError e) {
            String detail = e instanceof ConfigException ? e.getMessage() : e.toString();
            openFailure = Failure.unavailable("cannot create the storage manager: " + detail);
            nextOpenAt = System.nanoTime() + OPEN_BACKOFF.toNanos();
        }
    }

    /** Logs a failure unless the previous call has logged the same one. Null means that there is no failure. */
    private void logIfNew(Failure failure) {
        if (failure != null && !failure.equals(loggedFailure)) {
            LOG.warn("Fetches are direct although {} is true: {}", RelayConfig.ENABLE, failure.detail());
        } else if (failure == null && loggedFailure != null) {
            LOG.info("This no longer keeps fetches direct: {}", loggedFailure.detail());
        }
        loggedFailure = failure;
    }

    private void decideAndReport(boolean enabled) {
        Map<Integer, String> zones = brokerZones.get();
        if (zones.isEmpty()) {
            return; // The metadata is not loaded yet.
        }
        long now = System.nanoTime();
        Duration sampleInterval = Duration.ofNanos(now - sampledAt);
        sampledAt = now;

        TopicSelector currentSelector = selector;
        SessionRequest.Builder report = SessionRequest.newBuilder()
                .setClients(clients.get())
                .setEnabled(enabled)
                .putAllRacks(zones)
                .setRoutingConfig(currentSelector.description())
                .addAllFollowers(followers.drainTraffic(view::topicName));
        if (enabled) {
            // After a withdrawal no topics are reported, so that the daemon does not take their direct fetches for a fault.
            List<TopicTraffic> topics = isWithdrawn ? List.of() : traffic.sample(currentSelector, maxLag);
            Set<Integer> readers = LeaderRoutes.readers(followers.withRelayEnabled(), zones, brokerId);
            if (decision == null || !decision.topics().equals(topics) || !decision.readers().equals(readers)) {
                LeaderRoutes routes = LeaderRoutes.decide(topics, readers);
                decision = new Decision(topics, readers, routes, withRoutes(topics, routes));
            }
            decided = decision.routes();
            report.getTrafficBuilder()
                    .setIntervalMillis((int) sampleInterval.toMillis())
                    .setReplicaFetchers(view.config().getInt("num.replica.fetchers"))
                    .addAllTopics(decision.reported());
        }
        storage.report(report.build());
        hasReported = true;
    }

    /** Returns the topics' traffic, together with the route that has been decided for each topic. */
    private static List<TopicTraffic> withRoutes(List<TopicTraffic> topics, LeaderRoutes routes) {
        return topics.stream()
                .map(topic -> topic.toBuilder().setRelayed(routes.topics().containsKey(ProtoMapping.uuid(topic.getTopicId()))).build())
                .toList();
    }

    private void apply(LeaderRoutes routes) {
        if (!routes.topics().equals(applied.topics())) {
            upload.setTopics(routes.directPartitions());
            onRelayedTopics.accept(routes.names());
        }
        followers.setRoutes(routes.byFollower());
        applied = routes;
    }
}
