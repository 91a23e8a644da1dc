// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.broker;

import io.walbridge.agent.hook.HookCallException;
import org.apache.kafka.common.Uuid;
import org.apache.kafka.common.config.AbstractConfig;

import java.util.HashMap;
import java.util.Map;
import java.util.Optional;

/**
 * Reads the broker's configuration and its metadata image, which is its immutable snapshot of the cluster metadata. It is
 * thread-safe, and takes none of Kafka's locks.
 */
public class BrokerMetadata {
    /** The broker id that stands for "none" in Kafka's protocol. */
    private static final int NO_BROKER = -1;

    private final BrokerHooks hooks;
    private final Object replicaManager;
    /** Caches the result of {@link #brokerId}. */
    private volatile int brokerId = NO_BROKER;

    public BrokerMetadata(BrokerHooks hooks, Object replicaManager) {
        this.hooks = hooks;
        this.replicaManager = replicaManager;
    }

    /** Returns the KafkaConfig, which follows dynamic changes. Read only Kafka's own settings from it; see {@link BrokerProperties}. */
    public AbstractConfig config() {
        return HookCallException.call(() -> (AbstractConfig) (Object) hooks.config.invokeExact(replicaManager));
    }

    /** Returns Kafka's TopicsImage. Kafka replaces the object only when a topic or a partition changes. */
    public Object topics() {
        return HookCallException.call(() -> (Object) hooks.topics.invokeExact(image()));
    }

    /** Returns a topic's name, or its id if the topic has been deleted. */
    public String topicName(Uuid id) {
        return HookCallException.call(() -> {
            Object topics = (Object) hooks.topics.invokeExact(image());
            Object topic = (Object) hooks.topicById.invokeExact(topics, (Object) id);
            if (topic == null) {
                return id.toString();
            }
            return (String) (Object) hooks.topicName.invokeExact(topic);
        });
    }

    public boolean hasTopic(String name) throws Throwable {
        return topicImage(name) != null;
    }

    /** Returns Kafka's TopicImage, or null if the topic is unknown. */
    private Object topicImage(String name) throws Throwable {
        return (Object) hooks.topicByName.invokeExact(topics(), (Object) name);
    }

    /**
     * Returns the rack of each registered broker by its id, with "" for a broker without a rack. The map is empty until the
     * broker has loaded the metadata.
     */
    public Map<Integer, String> racks() {
        return HookCallException.call(() -> {
            Map<Integer, String> racks = new HashMap<>();
            for (Map.Entry<?, ?> broker : brokerRegistrations().entrySet()) {
                Optional<?> rack = (Optional<?>) (Object) hooks.rack.invokeExact((Object) broker.getValue());
                racks.put((Integer) broker.getKey(), rack.map(Object::toString).orElse(""));
            }
            return racks;
        });
    }

    /** Returns the id of a partition's leader, or -1 if the partition is unknown or has no leader. */
    public int leader(String topic, int partition) throws Throwable {
        Object registration = registration(topic, partition);
        if (registration == null) {
            return NO_BROKER;
        }
        return (int) hooks.assignedLeader.invokeExact(registration);
    }

    /** Returns Kafka's PartitionRegistration, or null if the partition is unknown. */
    protected Object registration(String topic, int partition) throws Throwable {
        Object topicImage = topicImage(topic);
        if (topicImage == null) {
            return null;
        }
        Map<?, ?> partitions = (Map<?, ?>) (Object) hooks.partitions.invokeExact(topicImage);
        return partitions.get(partition);
    }

    /** Returns Kafka's BrokerRegistration, or null if the broker is not registered. */
    protected Object brokerRegistration(int broker) throws Throwable {
        return brokerRegistrations().get(broker);
    }

    /** Returns Kafka's BrokerRegistration of each broker, by broker id. */
    Map<?, ?> brokerRegistrations() throws Throwable {
        Object cluster = (Object) hooks.cluster.invokeExact(image());
        return (Map<?, ?>) (Object) hooks.registrations.invokeExact(cluster);
    }

    /** Returns this broker's id. */
    protected int brokerId() {
        if (brokerId == NO_BROKER) {
            brokerId = MetaProperties.brokerId(BrokerProperties.of(config()));
        }
        return brokerId;
    }

    /** Returns Kafka's current MetadataImage. */
    Object image() throws Throwable {
        Object cache = (Object) hooks.metadataCache.invokeExact(replicaManager);
        return (Object) hooks.image.invokeExact(cache);
    }
}
