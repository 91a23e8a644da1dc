// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.kafka;

import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.Uuid;
import org.apache.kafka.common.config.AbstractConfig;
import org.apache.kafka.common.config.ConfigResource;

import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import java.util.Set;

/** Reads the broker's metadata image and configuration. Thread-safe; takes none of Kafka's locks. */
class BrokerMetadata {
    private final KafkaHooks hooks;
    private final Object replicaManager;
    private volatile boolean started;
    private volatile int brokerId = -1;

    BrokerMetadata(KafkaHooks hooks, Object replicaManager) {
        this.hooks = hooks;
        this.replicaManager = replicaManager;
    }

    /** The broker's configuration, including dynamic values. Kafka replaces the object on every change. */
    AbstractConfig config() {
        return HookCallException.call(() -> (AbstractConfig) (Object) hooks.appliedConfig.invokeExact(
                (Object) hooks.config.invokeExact(replicaManager)));
    }

    /** See {@link Broker#epoch}. */
    long epoch() {
        return HookCallException.call(() -> {
            Object supplier = (Object) hooks.brokerEpochSupplier.invokeExact(replicaManager);
            return (Long) (Object) hooks.apply.invokeExact(supplier);
        });
    }

    /** See {@link Broker#hasStarted}. */
    boolean hasStarted() {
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

    /**
     * Whether the partition has RF=1, before or after an ongoing reassignment. A failover adds a replica with an empty
     * log and elects it. Also true for an unknown partition.
     */
    boolean isUnreplicated(TopicPartition name) {
        return HookCallException.call(() -> {
            Object state = registration(name.topic(), name.partition());
            return state == null || ((int[]) (Object) hooks.replicas.invokeExact(state)).length <= 1 + Math.max(
                    ((int[]) (Object) hooks.addingReplicas.invokeExact(state)).length,
                    ((int[]) (Object) hooks.removingReplicas.invokeExact(state)).length);
        });
    }

    /** The partition's replicas, except this broker and those that an ongoing reassignment adds. */
    List<Integer> otherOriginalReplicas(TopicPartition name) {
        return HookCallException.call(() -> {
            Object state = registration(name.topic(), name.partition());
            int[] adding = (int[]) (Object) hooks.addingReplicas.invokeExact(state);
            return Arrays.stream((int[]) (Object) hooks.replicas.invokeExact(state))
                    .filter(id -> id != brokerId() && Arrays.stream(adding).noneMatch(added -> added == id))
                    .boxed().toList();
        });
    }

    /** Whether the partition's ISR has more than one member. */
    boolean hasFollowerInSync(TopicPartition name) {
        return HookCallException.call(() -> {
            Object state = registration(name.topic(), name.partition());
            return state != null && ((int[]) (Object) hooks.registeredIsr.invokeExact(state)).length > 1;
        });
    }

    boolean exists(String topic, int partition) {
        return HookCallException.call(() -> registration(topic, partition) != null);
    }

    /** Returns a PartitionRegistration, or null. */
    private Object registration(String topic, int partition) throws Throwable {
        Object found =
                (Object) hooks.topicByName.invokeExact((Object) hooks.topics.invokeExact(image()), (Object) topic);
        return found == null ? null : ((Map<?, ?>) (Object) hooks.partitions.invokeExact(found)).get(partition);
    }

    /** The TopicsImage. Kafka replaces it only when a topic or partition changes. */
    Object topics() {
        return HookCallException.call(() -> (Object) hooks.topics.invokeExact(image()));
    }

    /** The Partitions that this broker leads. */
    List<Object> leaderPartitions() {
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
    Set<Uuid> topicIds() {
        return HookCallException.call(() -> ((Map<Uuid, ?>) (Object) hooks.topicsById.invokeExact(
                (Object) hooks.topics.invokeExact(image()))).keySet());
    }

    /** See {@link Broker#liveBrokers}. */
    List<Integer> liveBrokers() {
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

    /** See {@link Broker#supportsDurableAcks}. */
    boolean supportsDurableAcks(int broker) {
        return HookCallException.call(() -> {
            Object registration = brokerRegistration(broker);
            return registration != null && ((Map<?, ?>) (Object) hooks.supportedFeatures.invokeExact(registration))
                    .containsKey(AckEvents.FEATURE);
        });
    }

    /** Whether the metadata places one of this broker's replicas in a log directory that it has not registered. */
    boolean hasReplicaInLostDirectory() {
        return HookCallException.call(() -> {
            Object self = brokerRegistration(brokerId());
            Object topics = (Object) hooks.topics.invokeExact(image());
            for (Object topic : ((Map<?, ?>) (Object) hooks.topicsById.invokeExact(topics)).values()) {
                for (Object partition : ((Map<?, ?>) (Object) hooks.partitions.invokeExact(topic)).values()) {
                    int[] replicas = (int[]) (Object) hooks.replicas.invokeExact(partition);
                    Object[] directories = (Object[]) (Object) hooks.directories.invokeExact(partition);
                    for (int i = 0; i < replicas.length && self != null; i++) {
                        if (replicas[i] == brokerId()
                                && !(boolean) hooks.hasOnlineDir.invokeExact(self, directories[i])) {
                            return true;
                        }
                    }
                }
            }
            return false;
        });
    }

    /** Returns a BrokerRegistration, or null. */
    private Object brokerRegistration(int broker) throws Throwable {
        return (Object) hooks.registration.invokeExact((Object) hooks.cluster.invokeExact(image()), broker);
    }

    /** The ConfigurationsImage. Kafka replaces it only when a topic's or broker's configuration changes. */
    Object configs() {
        return HookCallException.call(() -> (Object) hooks.configs.invokeExact(image()));
    }

    /** See {@link Broker#topicConfig}. */
    Map<?, ?> topicConfig(String topic) {
        Object resource = new ConfigResource(ConfigResource.Type.TOPIC, topic);
        return HookCallException.call(() -> (Map<?, ?>) (Object) hooks.resourceConfig.invokeExact(configs(), resource));
    }

    private int brokerId() {
        if (brokerId < 0) {
            brokerId = MetaProperties.brokerId(config().originals());
        }
        return brokerId;
    }

    private Object image() throws Throwable {
        return (Object) hooks.image.invokeExact((Object) hooks.metadataCache.invokeExact(replicaManager));
    }
}
