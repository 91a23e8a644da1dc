// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.kafka;

import io.walbridge.proto.v1.AgentResponse;
import org.apache.kafka.common.Uuid;
import org.apache.kafka.common.config.AbstractConfig;

import java.time.Duration;
import java.util.HashMap;
import java.util.Map;
import java.util.Optional;
import java.util.function.ObjIntConsumer;
import java.util.function.Supplier;

/** The relay's view of the broker and of the cluster metadata. Thread-safe. */
public final class ClusterView {
    private final KafkaHooks hooks;
    private final KafkaHooks.ForRelay relay;
    private final Object replicaManager;

    ClusterView(KafkaHooks hooks, KafkaHooks.ForRelay relay, Object replicaManager) {
        this.hooks = hooks;
        this.relay = relay;
        this.replicaManager = replicaManager;
    }

    /** Returns the broker's parsed configuration, including defaults. */
    public AbstractConfig config() {
        return HookCallException.call(() -> (AbstractConfig) (Object) hooks.config.invokeExact(replicaManager));
    }

    public FetcherPool newFetcherPool() {
        return new FetcherPool(relay, replicaManager);
    }

    /** @param release called on the appending thread with the topic id and partition of each protected append */
    public LeaderTraffic newLeaderTraffic(int brokerId, ProducePipelining pipelining, ObjIntConsumer<Uuid> release) {
        // The controller elects preferred leaders at this interval.
        Duration imbalanceCheck = Duration.ofSeconds(config().getLong("leader.imbalance.check.interval.seconds"));
        return new LeaderTraffic(hooks, relay, replicaManager, brokerId, pipelining, imbalanceCheck.plusMinutes(1), release);
    }

    public ProducePipelining newProducePipelining() {
        return new ProducePipelining(replicaManager.getClass().getClassLoader());
    }

    /** @param status answers {@code walbridge status --cluster}, and must not block */
    public FetchPath newFetchPath(FollowerFetches fetches, Supplier<AgentResponse> status) {
        return new FetchPath(hooks, relay, fetches, status);
    }

    /** Returns a topic's name, or its id if it has been deleted. */
    public String topicName(Uuid id) {
        return HookCallException.call(() -> {
            Object topic = (Object) hooks.topicById.invokeExact((Object) hooks.topics.invokeExact(image()), (Object) id);
            return topic == null ? id.toString() : (String) (Object) relay.topicName.invokeExact(topic);
        });
    }

    /** Returns the rack of each registered broker, or "" if it has none. The map is empty before the initial load. */
    public Map<Integer, String> racks() {
        return HookCallException.call(() -> {
            Map<Integer, String> racks = new HashMap<>();
            Object cluster = (Object) hooks.cluster.invokeExact(image());
            for (var broker : ((Map<?, ?>) (Object) relay.brokers.invokeExact(cluster)).entrySet()) {
                Optional<?> rack = (Optional<?>) (Object) relay.rack.invokeExact((Object) broker.getValue());
                racks.put((Integer) broker.getKey(), rack.map(Object::toString).orElse(""));
            }
            return racks;
        });
    }

    private Object image() throws Throwable {
        return (Object) hooks.image.invokeExact((Object) hooks.metadataCache.invokeExact(replicaManager));
    }
}
