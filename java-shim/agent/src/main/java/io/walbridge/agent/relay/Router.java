// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.relay;

import com.google.protobuf.ByteString;
import io.walbridge.agent.relay.hooks.ClusterView;
import io.walbridge.agent.upload.RelayUpload;
import io.walbridge.agent.worker.WorkerLoop;
import io.walbridge.proto.v1.AgentResponse;
import io.walbridge.proto.v1.RelayedTopic;
import io.walbridge.proto.v1.Routes;
import io.walbridge.proto.v1.SessionRequest;
import io.walbridge.proto.v1.TopicFollower;
import io.walbridge.proto.v1.TopicTraffic;
import io.walbridge.proto.v1.TrafficReport;
import io.walbridge.shim.ProtoMapping;
import org.apache.kafka.common.Uuid;
import org.apache.kafka.common.config.ConfigException;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

import java.time.Duration;
import java.util.HashMap;
import java.util.Map;
import java.util.Objects;
import java.util.Set;
import java.util.concurrent.Semaphore;
import java.util.concurrent.TimeUnit;
import java.util.function.BooleanSupplier;
import java.util.function.Consumer;
import java.util.function.Supplier;
import java.util.stream.Collectors;

/** Reports the leader's traffic to the {@link Storage}, and applies its routes to the upload and the followers. */
final class Router implements WorkerLoop.Step {
    /** Applies while neither this broker nor a follower has the relay enabled. */
    private static final Duration IDLE_INTERVAL = Duration.ofSeconds(1);
    private static final Duration OPEN_BACKOFF = Duration.ofSeconds(10);

    private static final Logger LOG = LoggerFactory.getLogger(Router.class);

    private final Supplier<SessionRequest.Builder> newRequest;
    private final ClusterView view;
    private final Storage storage;
    private final RelayUpload upload;
    private final Followers followers;
    private final TrafficReporter reporter;
    private final Consumer<Routes> onRoutes;
    private final BooleanSupplier isEnabled;
    private final Semaphore wakeup;
    private volatile String openFailure = "the storage manager is not created yet";
    private volatile boolean isWithdrawn;
    private long reportAt = System.nanoTime();
    private long openAt = reportAt;
    private SessionRequest state = SessionRequest.getDefaultInstance();
    private volatile Routes applied = Routes.getDefaultInstance();
    private String loggedFailure;

    /**
     * @param newRequest returns a request with the fields that do not concern the relay
     * @param onRoutes receives the relayed topics that this broker leads, whenever they change
     * @param wakeup a permit makes it apply the routes
     */
    Router(Supplier<SessionRequest.Builder> newRequest, ClusterView view, Storage storage, RelayUpload upload,
            Followers followers, TrafficReporter reporter, Consumer<Routes> onRoutes, BooleanSupplier isEnabled, Semaphore wakeup) {
        this.newRequest = newRequest;
        this.view = view;
        this.storage = storage;
        this.upload = upload;
        this.followers = followers;
        this.reporter = reporter;
        this.onRoutes = onRoutes;
        this.isEnabled = isEnabled;
        this.wakeup = wakeup;
    }

    /** Returns why the storage manager cannot serve fetches, or null if it can. Thread-safe. */
    String failure() {
        String failure = openFailure;
        return failure != null ? failure : storage.failure();
    }

    /** Returns the response to {@code walbridge status --cluster}. Thread-safe. */
    AgentResponse status() {
        String failure = openFailure;
        return failure == null || !isEnabled.getAsBoolean() ? storage.status()
                : AgentResponse.newBuilder().setNeedsDaemon(true).setError(failure).build();
    }

    /** Makes all topics direct for good, and returns the ids of those that were relayed. Thread-safe. */
    Set<Uuid> withdraw() {
        Set<Uuid> relayed = applied.getTopicsList().stream().map(topic -> ProtoMapping.uuid(topic.getTopicId()))
                .collect(Collectors.toSet());
        isWithdrawn = true;
        wakeup.release();
        return relayed;
    }

    @Override
    public void runOnce() throws InterruptedException {
        wakeup.tryAcquire(reportAt - System.nanoTime(), TimeUnit.NANOSECONDS);
        wakeup.drainPermits();
        boolean hasFollowers = followers.anyEnabled();
        boolean isInUse = hasFollowers || isEnabled.getAsBoolean();
        if (isInUse) {
            open();
        }
        if (System.nanoTime() - reportAt >= 0) {
            reportAt = System.nanoTime() + (isInUse ? TrafficReporter.INTERVAL : IDLE_INTERVAL).toNanos();
            logFailure(isEnabled.getAsBoolean() && state.getRacksCount() > 0 ? failure() : null);
            report(hasFollowers);
        }
        boolean canRelay = state.hasTraffic() && openFailure == null && !isWithdrawn;
        apply(canRelay ? withDirectPartitions(storage.routes(), state.getTraffic()) : Routes.getDefaultInstance());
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

    private void report(boolean hasFollowers) {
        Map<Integer, String> racks = view.racks();
        if (racks.isEmpty()) {
            return; // The metadata is not loaded yet.
        }
        SessionRequest.Builder next = newRequest.get().setEnabled(isEnabled.getAsBoolean()).putAllRacks(racks)
                .setRoutingConfig(reporter.routingConfig()).addAllFollowers(followers.drain(view::topicName));
        reporter.sample(hasFollowers, Duration.ofNanos(1000L * storage.pacing().getLatencyMicros()))
                .ifPresent(traffic -> next.setTraffic(
                        traffic.toBuilder().setReplicaFetchers(view.config().getInt("num.replica.fetchers"))));
        if (isWithdrawn) {
            next.getTrafficBuilder().clearTopics(); // Otherwise the daemon would report the direct fetches as a fault.
        }
        state = next.build();
        storage.report(state);
    }

    /** Adds the partitions that the report lists as direct. */
    static Routes withDirectPartitions(Routes relayed, TrafficReport traffic) {
        Map<ByteString, TopicTraffic> byId = new HashMap<>();
        traffic.getTopicsList().forEach(topic -> byId.put(topic.getTopicId(), topic));
        Routes.Builder routes = relayed.toBuilder();
        for (RelayedTopic.Builder route : routes.getTopicsBuilderList()) {
            TopicTraffic topic = byId.getOrDefault(route.getTopicId(), TopicTraffic.getDefaultInstance());
            route.addAllDirectPartitions(topic.getLatencyBoundPartitionsList())
                    .addAllDirectPartitions(topic.getLeaderChangePartitionsList());
        }
        return routes.build();
    }

    private void apply(Routes relayed) {
        if (!relayed.equals(applied)) {
            upload.setTopics(relayed.getTopicsList().stream().collect(Collectors.toMap(
                    topic -> ProtoMapping.uuid(topic.getTopicId()), topic -> Set.copyOf(topic.getDirectPartitionsList()))));
            onRoutes.accept(relayed);
            applied = relayed;
        }
        followers.setRoutes(byFollower(relayed, state.getTraffic(), state.getRacksMap(), state.getBrokerId()));
    }

    /** Returns the routes of the followers in other racks. */
    static Map<Integer, Routes> byFollower(Routes relayed, TrafficReport traffic, Map<Integer, String> racks, int self) {
        Map<ByteString, RelayedTopic> byId = new HashMap<>();
        relayed.getTopicsList().forEach(topic -> byId.put(topic.getTopicId(), topic));
        String ownRack = racks.getOrDefault(self, "");
        Map<Integer, Routes.Builder> routes = new HashMap<>();
        for (TopicTraffic topic : traffic.getTopicsList()) {
            if (ownRack.isEmpty() || !byId.containsKey(topic.getTopicId())) {
                continue;
            }
            for (TopicFollower follower : topic.getFollowersList()) {
                String rack = racks.getOrDefault(follower.getBrokerId(), "");
                if (!rack.isEmpty() && !rack.equals(ownRack)) {
                    routes.computeIfAbsent(follower.getBrokerId(), any -> Routes.newBuilder()).addTopicsBuilder()
                            .setName(topic.getName()).addAllLaggingPartitions(follower.getLaggingPartitionsList())
                            .addAllDirectPartitions(byId.get(topic.getTopicId()).getDirectPartitionsList());
                }
            }
        }
        return routes.entrySet().stream().collect(Collectors.toMap(Map.Entry::getKey, each -> each.getValue().build()));
    }
}
