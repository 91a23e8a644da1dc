// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.broker;

import static java.util.stream.Collectors.joining;

import io.walbridge.agent.hook.HookCallException;
import org.apache.kafka.common.Uuid;
import org.apache.kafka.common.config.ConfigResource;

import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.TreeMap;

/**
 * Adds what an upload needs to know to the {@link BrokerMetadata}: the state of the brokers' registrations, and the
 * partitions that this broker leads. It is thread-safe, and takes none of Kafka's locks.
 */
public class BrokerState extends BrokerMetadata {
    private final LogHooks hooks;
    private final Object replicaManager;
    private volatile boolean hasStarted;

    public BrokerState(LogHooks hooks, Object replicaManager) {
        super(hooks, replicaManager);
        this.hooks = hooks;
        this.replicaManager = replicaManager;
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
        if (!hasStarted && HookCallException.call(this::isUnfenced)) {
            hasStarted = true;
        }
        return hasStarted;
    }

    /** Whether the metadata shows this process as registered and unfenced. */
    private boolean isUnfenced() throws Throwable {
        Object registration = brokerRegistration(brokerId());
        if (registration == null || (boolean) hooks.isFenced.invokeExact(registration)) {
            return false;
        }
        // Stale metadata has the unfenced registration of the previous process, which has an older epoch.
        return (long) hooks.registrationEpoch.invokeExact(registration) == epoch();
    }

    /** See {@link Broker#isReplaced}. */
    public boolean isReplaced() {
        return hasStarted() && HookCallException.call(() -> {
            Object registration = brokerRegistration(brokerId());
            return registration != null && (long) hooks.registrationEpoch.invokeExact(registration) > epoch();
        });
    }

    /** Returns the kafka.cluster.Partition of each partition that this broker leads. */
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

    /** Returns the ids of all topics in the cluster. */
    @SuppressWarnings("unchecked")
    public Set<Uuid> topicIds() {
        return HookCallException.call(() -> {
            Object topics = (Object) hooks.topics.invokeExact(image());
            Map<Uuid, ?> topicsById = (Map<Uuid, ?>) (Object) hooks.topicsById.invokeExact(topics);
            return topicsById.keySet();
        });
    }

    /** See {@link Broker#topicId}. */
    public Uuid topicId(String name) {
        return HookCallException.call(() -> {
            Object topic = (Object) hooks.topicByName.invokeExact(topics(), (Object) name);
            return topic == null ? null : (Uuid) (Object) hooks.idOfTopic.invokeExact(topic);
        });
    }

    /** See {@link Broker#topicOverrides}. */
    @SuppressWarnings("unchecked")
    public Map<String, String> topicOverrides(String topic) {
        Object resource = new ConfigResource(ConfigResource.Type.TOPIC, topic);
        return HookCallException.call(() -> (Map<String, String>) (Object) hooks.resourceConfig.invokeExact(configs(), resource));
    }

    /** See {@link Broker#topicDefaults}. Kafka's DescribeConfigs has the same source. */
    public Map<String, String> topicDefaults() {
        Map<?, ?> values = HookCallException.call(() -> {
            Object config = (Object) hooks.config.invokeExact(replicaManager);
            return (Map<?, ?>) (Object) hooks.topicDefaults.invokeExact(config);
        });
        Map<String, String> defaults = new TreeMap<>();
        values.forEach((key, value) -> {
            if (value != null) {
                defaults.put(key.toString(), formatSetting(value));
            }
        });
        return defaults;
    }

    /** Returns the parsed value of a setting as Kafka's tools accept it. */
    private static String formatSetting(Object value) {
        return value instanceof List<?> list ? list.stream().distinct().map(String::valueOf).collect(joining(",")) : String.valueOf(value);
    }

    /** See {@link Broker#replicationFactor}. */
    public int replicationFactor(String topic) {
        return HookCallException.call(() -> {
            Object first = registration(topic, 0);
            if (first == null) {
                return 0;
            }
            int[] replicas = (int[]) (Object) hooks.replicas.invokeExact(first);
            int[] adding = (int[]) (Object) hooks.addingReplicas.invokeExact(first);
            return replicas.length - adding.length;
        });
    }

    /** See {@link Broker#partitionCount}. */
    public int partitionCount(Uuid topic) {
        return HookCallException.call(() -> {
            Object topics = (Object) hooks.topics.invokeExact(image());
            Object topicImage = (Object) hooks.topicById.invokeExact(topics, (Object) topic);
            if (topicImage == null) {
                return 0;
            }
            Map<?, ?> partitions = (Map<?, ?>) (Object) hooks.partitions.invokeExact(topicImage);
            return partitions.size();
        });
    }

    /** Returns the ids of the brokers that are not fenced. */
    public List<Integer> liveBrokers() {
        return HookCallException.call(() -> {
            List<Integer> live = new ArrayList<>();
            for (Map.Entry<?, ?> broker : brokerRegistrations().entrySet()) {
                boolean isFenced = (boolean) hooks.isFenced.invokeExact((Object) broker.getValue());
                if (!isFenced) {
                    live.add((Integer) broker.getKey());
                }
            }
            return live;
        });
    }

    /** Returns Kafka's ConfigurationsImage. Kafka replaces the object only when a topic's or a broker's configuration changes. */
    public Object configs() {
        return HookCallException.call(() -> (Object) hooks.configs.invokeExact(image()));
    }
}
