// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.relay;

import io.walbridge.agent.kafka.ClusterView;
import io.walbridge.agent.kafka.FetcherEvents;
import io.walbridge.agent.kafka.LeaderTraffic;
import io.walbridge.agent.kafka.ProducePipelining;
import io.walbridge.agent.worker.LogThrottle;
import io.walbridge.agent.worker.WorkerLoop;
import io.walbridge.proto.v1.BrokerIdentity;
import io.walbridge.proto.v1.SessionResponse;
import io.walbridge.shim.GrpcRemoteWalStorageManagerConfig;
import io.walbridge.shim.RelayClient;
import org.apache.kafka.common.Reconfigurable;
import org.apache.kafka.common.config.ConfigException;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

import java.time.Duration;
import java.util.HashMap;
import java.util.Map;
import java.util.Objects;
import java.util.Set;
import java.util.concurrent.Semaphore;
import java.util.function.Consumer;

/**
 * The broker's side of the relay. As a leader it reports traffic to the daemon, which routes the topics. As a follower
 * it moves relayed partitions to separate fetcher threads and connects those to the daemon. Its configuration is
 * dynamic and independent of the WAL upload.
 */
public final class Relay implements RelayMXBean, Reconfigurable, AutoCloseable {
    private static final String TARGET = "rwsm.config." + GrpcRemoteWalStorageManagerConfig.TARGET;

    private static final Duration LOG_PERIOD = Duration.ofSeconds(30);
    private static final Duration STOP_TIMEOUT = Duration.ofSeconds(1);

    private static final Logger LOG = LoggerFactory.getLogger(Relay.class);

    private final RelayClient daemon;
    private final Semaphore sessionWakeup = new Semaphore(0);
    private final Semaphore moverWakeup = new Semaphore(0);
    private final RoutingTable routing = new RoutingTable(this::wake, System::nanoTime);
    private final TrafficReporter reporter;
    private final ProducePipelining pipelining;
    private final FetcherConnections fetchers;
    private final DaemonSession session;
    private final Map<Thread, WorkerLoop> workers = new HashMap<>();
    private volatile String secret = "";
    private boolean reconfigured;

    /**
     * Starts the relay's threads. All fetches are direct until it is configured.
     *
     * @param upload receives the daemon's responses, which control the upload of relayed partitions
     * @throws ConfigException if the daemon's address is invalid
     */
    public Relay(ClusterView view, BrokerIdentity broker, String target, Consumer<SessionResponse> upload) {
        try {
            daemon = new RelayClient(target, broker, Objects.toString(
                    view.config().originals().get(RelayClient.DAEMON_USER), RelayClient.DEFAULT_DAEMON_USER).trim());
        } catch (IllegalArgumentException e) {
            throw new ConfigException(TARGET, target, e.getMessage());
        }
        Duration progressTimeout = progressTimeout(view.config().getLong("replica.lag.time.max.ms"),
                view.config().getInt("replica.fetch.wait.max.ms"));
        LeaderTraffic traffic = view.newLeaderTraffic();
        PartitionMover mover = new PartitionMover(view.newFetcherPool(), routing, moverWakeup);
        pipelining = view.newProducePipelining();
        reporter = new TrafficReporter(traffic, pipelining, progressTimeout);
        fetchers = new FetcherConnections(daemon, routing, view.hasSasl(), progressTimeout,
                FetcherConnections.CONNECT_TIMEOUT_MS,
                sessionWakeup::release, mover::pauseForHandoff, System::nanoTime);
        session = new DaemonSession(daemon,
                enabled -> view.snapshot(enabled).toBuilder().setRoutingConfig(reporter.routingConfig())
                        .setCredentials(view.credentials(secret)).build(),
                reporter::poll, view::topicName, upload.andThen(this::applyLocalRoutes), routing, fetchers,
                sessionWakeup, System::nanoTime);
        if (FetcherEvents.enable(fetchers, traffic)) {
            // Separate threads: the mover waits for the fetchers' locks, and the session must be able to unblock them.
            start("walbridge-relay", session);
            start("walbridge-relay-mover", mover);
        }
    }

    /** Returns the daemon's address from the broker's properties. */
    public static String daemonTarget(Map<String, ?> properties) {
        return Objects.toString(properties.get(TARGET), GrpcRemoteWalStorageManagerConfig.DEFAULT_TARGET);
    }

    private void applyLocalRoutes(SessionResponse response) {
        if (response.hasLocalRoutes()) {
            pipelining.setRoutes(response.getLocalRoutes());
        }
    }

    /**
     * Returns how long a relayed partition may lag, or a relayed fetch may take, before the follower falls back: the
     * long poll plus a fifth of the remaining ISR timeout, but at most 2 s more. It is 2.5 s with Kafka's defaults.
     */
    static Duration progressTimeout(long maxLagMs, int fetchWaitMs) {
        return Duration.ofMillis(fetchWaitMs + Math.min(2000, (maxLagMs - fetchWaitMs) / 5));
    }

    private void start(String name, WorkerLoop.Step step) {
        WorkerLoop loop = new WorkerLoop(step, new LogThrottle(LOG_PERIOD));
        Thread thread = new Thread(loop, name);
        thread.setDaemon(true);
        thread.start();
        workers.put(thread, loop);
    }

    private void wake() {
        sessionWakeup.release();
        moverWakeup.release();
    }

    /** Applies the initial configuration, unless a dynamic update has already arrived. */
    public synchronized void configureInitial(Map<String, ?> properties) {
        if (!reconfigured) {
            apply(properties);
        }
    }

    @Override
    public void configure(Map<String, ?> configs) {}

    @Override
    public Set<String> reconfigurableConfigs() {
        return RelayConfig.DEFINITION.names();
    }

    /** Accepts everything, because a rejection would also discard Kafka's own changes in the same update (ADR 5). */
    @Override
    public void validateReconfiguration(Map<String, ?> configs) {}

    @Override
    public synchronized void reconfigure(Map<String, ?> configs) {
        reconfigured = true;
        apply(configs);
    }

    private void apply(Map<String, ?> properties) {
        reporter.configure(properties);
        applyIfValid(() -> secret = RelayConfig.secret(properties));
        applyIfValid(() -> routing.setEnabled(RelayConfig.isEnabled(properties)));
        applyIfValid(() -> routing.setCooldown(RelayConfig.cooldown(properties)));
        applyIfValid(() -> pipelining.setEnabled(RelayConfig.isPipeliningEnabled(properties)));
        applyIfValid(() -> RelayConfig.checkKeys(properties));
    }

    private static void applyIfValid(Runnable change) {
        try {
            change.run();
        } catch (ConfigException e) {
            LOG.error("Ignoring invalid relay configuration: {}", e.getMessage());
        }
    }

    /** Stops the threads and the session. Relayed connections stay open until their fetchers exit. */
    @Override
    public void close() {
        FetcherEvents.disable();
        pipelining.setEnabled(false);
        workers.values().forEach(WorkerLoop::stop);
        wake();
        try {
            for (Thread thread : workers.keySet()) {
                thread.join(STOP_TIMEOUT.toMillis());
            }
        } catch (InterruptedException e) {
            Thread.currentThread().interrupt();
        }
        session.close();
        daemon.close();
    }

    @Override
    public boolean isEnabled() {
        return routing.isEnabled();
    }

    @Override
    public Set<Integer> getRelayedLeaders() {
        return fetchers.relayedLeaders();
    }

    @Override
    public long getRelayedConnections() {
        return fetchers.relayedConnections.get();
    }

    @Override
    public long getRejectedConnections() {
        return fetchers.rejectedConnections.get();
    }

    @Override
    public long getImmediateRetries() {
        return fetchers.immediateRetries.get();
    }

    @Override
    public long getAbortedConnections() {
        return fetchers.abortedConnections.get();
    }

    @Override
    public long getPipelinedRequests() {
        return pipelining.pipelinedRequests();
    }
}
