// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.relay;

import io.walbridge.agent.broker.Broker;
import io.walbridge.agent.broker.DynamicSettings;
import io.walbridge.agent.broker.LeaderPartition;
import io.walbridge.agent.ledger.Ledger;
import io.walbridge.agent.pipelining.ProducePipelining;
import io.walbridge.agent.relay.hooks.ClusterView;
import io.walbridge.agent.relay.hooks.FetchPath;
import io.walbridge.agent.relay.hooks.FetcherEvents;
import io.walbridge.agent.relay.hooks.LeaderTraffic;
import io.walbridge.agent.upload.RelayUpload;
import io.walbridge.agent.upload.StorageConfig;
import io.walbridge.agent.worker.LogThrottle;
import io.walbridge.agent.worker.WorkerLoop;
import io.walbridge.proto.v1.AgentResponse;
import io.walbridge.proto.v1.ClientTraffic;
import io.walbridge.proto.v1.SessionRequest;
import org.apache.kafka.common.Uuid;
import org.apache.kafka.common.config.ConfigException;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

import java.time.Duration;
import java.util.HashMap;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.Semaphore;
import java.util.function.BooleanSupplier;
import java.util.function.Supplier;
import java.util.function.UnaryOperator;

/**
 * The broker's side of the relay (ADR 11). As a leader it uploads the relayed topics, and answers their followers with
 * pointers. As a follower it moves relayed partitions to separate fetcher threads, and reads the pointers through the
 * storage manager. Its configuration is dynamic and independent of the backup.
 */
public final class Relay extends DynamicSettings implements RelayMXBean, AutoCloseable {
    private static final Duration LOG_PERIOD = Duration.ofSeconds(30);
    private static final Duration STOP_TIMEOUT = Duration.ofSeconds(1);
    private static final Duration DRAIN_TIMEOUT = Duration.ofSeconds(2);
    private static final Duration DRAIN_POLL = Duration.ofMillis(10);

    private static final Logger LOG = LoggerFactory.getLogger(Relay.class);

    private final Semaphore routerWakeup = new Semaphore(0);
    private final Semaphore moverWakeup = new Semaphore(0);
    private final Broker broker;
    private final Storage storage;
    private final UploadIndex index;
    private final RelayUpload upload;
    private final Followers followers;
    private final Router router;
    private final FetchPath path;
    private final LeaderTraffic traffic;
    private final ProducePipelining pipelining;
    private final RoutingTable routing;
    private final SegmentReader reader;
    private final LocalFetchers fetchers;
    private final Map<Thread, WorkerLoop> workers = new HashMap<>();

    /**
     * Starts the relay's threads. All fetches are direct until it is configured.
     *
     * @param properties the broker's configuration at startup
     * @param clients is passed on to the daemon, for its status and metrics
     * @param zonesOfRacks translates the racks of brokers to their zones
     * @throws ConfigException if a property of the storage manager is invalid
     */
    public Relay(Broker broker, ClusterView view, Map<String, ?> properties, Ledger ledger,
            Supplier<ClientTraffic> clients, UnaryOperator<Map<Integer, String>> zonesOfRacks) {
        super(RelayConfig.NAMES);
        this.broker = broker;
        StorageConfig storageConfig = new StorageConfig(properties);
        storage = RelayUpload.newDaemonClient(broker, storageConfig)
                .<Storage>map(daemon -> new DaemonSession(daemon, this::wake)).orElseGet(ThirdPartyStorage::new);
        Duration maxLag = Duration.ofMillis(view.config().getLong("replica.lag.time.max.ms"));
        Duration progressTimeout = progressTimeout(maxLag.toMillis(), view.config().getInt("replica.fetch.wait.max.ms"));

        index = new UploadIndex(storage, progressTimeout, System::nanoTime);
        upload = new RelayUpload(broker, storageConfig, index);
        followers = new Followers(index, ledger, progressTimeout, maxLag, System::nanoTime);
        pipelining = view.newProducePipelining();
        traffic = view.newLeaderTraffic(upload::endInterval);
        SessionRequest self = SessionRequest.newBuilder().setClusterId(broker.clusterId()).setBrokerId(broker.id()).build();
        router = new Router(() -> self.toBuilder().setClients(clients.get()), () -> zonesOfRacks.apply(view.racks()), view,
                storage, upload, followers, traffic, pipelining, progressTimeout, routerWakeup);
        path = view.newFetchPath(followers);

        routing = new RoutingTable(router::failure, this::wake, System::nanoTime);
        PartitionMover mover = new PartitionMover(view.newFetcherPool(), routing, moverWakeup);
        reader = new SegmentReader(upload::storage, storage);
        fetchers = new LocalFetchers(routing, storage, reader, view.newFollowerLog(), view::topicName, path::setRecords,
                mover::pauseForHandoff);
        FetcherEvents.setFollowerHooks(fetchers);
        start("walbridge-relay", router);
        start("walbridge-relay-index", index);
        start("walbridge-relay-mover", mover);
    }

    /** Returns the response to {@code walbridge status --cluster}. It does not block. */
    public AgentResponse status() {
        return router.status();
    }

    /**
     * Returns how long a relayed partition may lag before the follower falls back: the long poll
     * plus a fifth of the remaining ISR timeout, but at most 2 s more. It is 2.5 s with Kafka's defaults.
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
        routerWakeup.release();
        moverWakeup.release();
    }

    @Override
    protected void apply(Map<String, ?> properties) {
        selectTopics(properties);
        applyIfValid(() -> upload.configurePools(properties));
        applyIfValid(() -> setEnabled(RelayConfig.isEnabled(properties)));
        applyIfValid(() -> routing.setCooldown(RelayConfig.cooldown(properties)));
        applyIfValid(() -> pipelining.setEnabled(RelayConfig.isPipeliningEnabled(properties)));
        applyIfValid(() -> RelayConfig.checkKeys(properties));
    }

    private void selectTopics(Map<String, ?> properties) {
        TopicSelector selector = new TopicSelector(properties);
        router.setSelector(selector);
        String error = selector.description().getError();
        if (!error.isEmpty()) {
            LOG.error("Invalid routing configuration; all topics that this broker leads are direct: {}", error);
        }
    }

    private void setEnabled(boolean enable) {
        if (enable) {
            FetcherEvents.enableLeaderHooks(path, traffic);
        } else {
            FetcherEvents.disableLeaderHooks();
        }
        router.setEnabled(enable);
        routing.setEnabled(enable);
    }

    private static void applyIfValid(Runnable change) {
        try {
            change.run();
        } catch (ConfigException e) {
            LOG.error("Ignoring invalid relay configuration: {}", e.getMessage());
        }
    }

    /**
     * Makes all leader partitions direct for good, and waits up to two seconds until their followers have caught up. The
     * leader changes of a controlled shutdown then lose no more acks=1 records than on stock Kafka.
     */
    public void drain() throws InterruptedException {
        Set<Uuid> relayed = router.withdraw();
        if (relayed.isEmpty()) {
            return;
        }
        long deadline = System.nanoTime() + DRAIN_TIMEOUT.toNanos();
        boolean isDrained = await(() -> !followers.anyRelayed(), deadline);
        Map<LeaderPartition, Long> logEnds = new HashMap<>();
        broker.leaderPartitions(relayed).forEach(leader -> logEnds.put(leader, leader.logEndOffset()));
        isDrained &= await(() -> logEnds.entrySet().stream()
                .allMatch(end -> end.getKey().highWatermark() >= end.getValue() || !end.getKey().isStillLeader()), deadline);
        LOG.info("The relayed topics are direct for the shutdown; their followers have {}",
                isDrained ? "caught up" : "not caught up in time");
    }

    private static boolean await(BooleanSupplier condition, long deadline) throws InterruptedException {
        while (!condition.getAsBoolean()) {
            if (System.nanoTime() - deadline >= 0) {
                return false;
            }
            Thread.sleep(DRAIN_POLL.toMillis());
        }
        return true;
    }

    /** Stops the threads and the upload. Remaining fetches are served as by stock Kafka. */
    @Override
    public void close() {
        FetcherEvents.setFollowerHooks(null);
        FetcherEvents.disableLeaderHooks();
        pipelining.setEnabled(false);
        workers.values().forEach(WorkerLoop::stop);
        wake();
        index.wake();
        try {
            for (Thread thread : workers.keySet()) {
                thread.join(STOP_TIMEOUT.toMillis());
            }
        } catch (InterruptedException e) {
            Thread.currentThread().interrupt();
        }
        reader.close();
        upload.close();
        storage.close();
    }

    @Override
    public boolean isEnabled() {
        return routing.isEnabled();
    }

    @Override
    public long getFetchedBytes() {
        return fetchers.fetchedBytes.sum();
    }

    @Override
    public long getFailedFetches() {
        return fetchers.failedFetches.sum();
    }

    @Override
    public long getPipelinedRequests() {
        return pipelining.pipelinedRequests();
    }
}
