// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.broker;

import io.walbridge.agent.hook.HookCallException;
import org.apache.kafka.common.Uuid;
import org.apache.kafka.common.config.AbstractConfig;

import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;

/** Reads the broker's metadata image and configuration. Thread-safe; takes none of Kafka's locks. */
public class BrokerMetadata {
    private final BrokerHooks hooks;
    private final Object replicaManager;
    private volatile boolean started;
    private volatile int brokerId = -1;

    public BrokerMetadata(BrokerHooks hooks, Object replicaManager) {
        this.hooks = hooks;
        this.replicaManager = replicaManager;
    }

    /** The broker's configuration, including dynamic values. Kafka replaces the object on every change. */
    public AbstractConfig config() {
        return HookCallException.call(() -> (AbstractConfig) (Object) hooks.appliedConfig.invokeExact(
                (Object) hooks.config.invokeExact(replicaManager)));
    }

    /** See {@link Broker#epoch}. */
    public long epoch() {
        return HookCallException.call(() -> {
            Object supplier = (Object) hooks.brokerEpochSupplier.invokeExact(replicaManager);
            return (Long) (Object) hooks.apply.invokeExact(supplier);
        });
    }

    /** See {@link Broker#hasStarted}. */
    public boolean hasStarted() {
        return started || HookCallException.call(() -> {
            Object registration = brokerRegistration(brokerId());
            // Stale metadata has the unfenced registration of the previous process, with an older epoch.
            if (registration == null || (boolean) hooks.isFenced.invokeExact(registration)
                    || (long) hooks.registrationEpoch.invokeExact(registration) != epoch()) {
                return false;
            }
            started = true;
            return true;
        });
    }

    /** The TopicsImage. Kafka replaces it only when a topic or partition changes. */
    public Object topics() {
        return HookCallException.call(() -> (Object) hooks.topics.invokeExact(image()));
    }

    /** The Partitions that this broker leads. */
    public List<Object> leaderPartitions() {
        return HookCallException.call(() -> {
            List<Object> leaders = new ArrayList<>();
            Object partitions = (Object) hooks.leaderPartitionsIterator.invokeExact(replicaManager);
            while ((boolean) hooks.hasNext.invokeExact(partitions)) {
                leaders.add((Object) hooks.next.invokeExact(partitions));
            }
            return leaders;
        });
    }

    /** See {@link Broker#topicIds}. */
    @SuppressWarnings("unchecked")
    public Set<Uuid> topicIds() {
        return HookCallException.call(() -> ((Map<Uuid, ?>) (Object) hooks.topicsById.invokeExact(
                (Object) hooks.topics.invokeExact(image()))).keySet());
    }

    /** See {@link Broker#liveBrokers}. */
    public List<Integer> liveBrokers() {
        return HookCallException.call(() -> {
            List<Integer> live = new ArrayList<>();
            Object cluster = (Object) hooks.cluster.invokeExact(image());
            for (Map.Entry<?, ?> broker : ((Map<?, ?>) (Object) hooks.registrations.invokeExact(cluster)).entrySet()) {
                if (!(boolean) hooks.isFenced.invokeExact((Object) broker.getValue())) {
                    live.add((Integer) broker.getKey());
                }
            }
            return live;
        });
    }

    /** Whether a broker's registration lists the feature. */
    public boolean supportsFeature(int broker, String feature) {
        return HookCallException.call(() -> {
            Object registration = brokerRegistration(broker);
            return registration != null && ((Map<?, ?>) (Object) hooks.supportedFeatures.invokeExact(registration))
                    .containsKey(feature);
        });
    }

    /** Returns a topic's name, or its id if it has been deleted. */
    public String topicName(Uuid id) {
        return HookCallException.call(() -> {
            Object topic = (Object) hooks.topicById.invokeExact((Object) hooks.topics.invokeExact(image()), (Object) id);
            return topic == null ? id.toString() : (String) (Object) hooks.topicName.invokeExact(topic);
        });
    }

    /** Returns the rack of each registered broker, or "" if it has none. The map is empty before the initial load. */
    public Map<Integer, String> racks() {
        return HookCallException.call(() -> {
            Map<Integer, String> racks = new HashMap<>();
            Object cluster = (Object) hooks.cluster.invokeExact(image());
            for (var broker : ((Map<?, ?>) (Object) hooks.registrations.invokeExact(cluster)).entrySet()) {
                Optional<?> rack = (Optional<?>) (Object) hooks.rack.invokeExact((Object) broker.getValue());
                racks.put((Integer) broker.getKey(), rack.map(Object::toString).orElse(""));
            }
            return racks;
        });
    }

    /** Returns the id of a partition's leader, or -1. */
    public int leader(String topic, int partition) throws Throwable {
        Object state = registration(topic, partition);
        return state == null ? -1 : (int) hooks.assignedLeader.invokeExact(state);
    }

    /** Returns a PartitionRegistration, or null. */
    protected Object registration(String topic, int partition) throws Throwable {
        Object found = (Object) hooks.topicByName.invokeExact((Object) hooks.topics.invokeExact(image()), (Object) topic);
        return found == null ? null : ((Map<?, ?>) (Object) hooks.partitions.invokeExact(found)).get(partition);
    }

    /** Returns a BrokerRegistration, or null. */
    protected Object brokerRegistration(int broker) throws Throwable {
        return (Object) hooks.registration.invokeExact((Object) hooks.cluster.invokeExact(image()), broker);
    }

    /** The ConfigurationsImage. Kafka replaces it only when a topic's or broker's configuration changes. */
    public Object configs() {
        return HookCallException.call(() -> (Object) hooks.configs.invokeExact(image()));
    }

    protected int brokerId() {
        if (brokerId < 0) {
            brokerId = MetaProperties.brokerId(config().originals());
        }
        return brokerId;
    }

    private Object image() throws Throwable {
        return (Object) hooks.image.invokeExact((Object) hooks.metadataCache.invokeExact(replicaManager));
    }
}
