// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.kafka;

import org.apache.kafka.common.Uuid;
import org.apache.kafka.common.config.AbstractConfig;
import org.apache.kafka.common.config.ConfigResource;

import java.util.Arrays;
import java.util.Map;

/** Reads the broker's metadata image and configuration. Thread-safe; takes none of Kafka's locks. */
class BrokerMetadata {
    private final KafkaHooks hooks;
    private final Object replicaManager;
    /** The TopicsImage at the time the broker was first seen unfenced; null until then. */
    private volatile Object topicsAtStart;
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
        return topicsAtStart != null || HookCallException.call(() -> {
            Object image = image();
            Object registration =
                    (Object) hooks.registration.invokeExact((Object) hooks.cluster.invokeExact(image), brokerId());
            // Stale metadata has the unfenced registration of the previous process, with an older epoch.
            if (registration == null || (boolean) hooks.isFenced.invokeExact(registration)
                    || (long) hooks.registrationEpoch.invokeExact(registration) != epoch()) {
                return false;
            }
            topicsAtStart = (Object) hooks.topics.invokeExact(image);
            return true;
        });
    }

    /** Whether the partition was created on, or moved to, this broker after it had started. */
    boolean isAssignedAfterStart(Uuid topicId, int partition) {
        return hasStarted() && HookCallException.call(() -> {
            Object topic = (Object) hooks.topicById.invokeExact(topicsAtStart, (Object) topicId);
            Object state = topic == null ? null
                    : ((Map<?, ?>) (Object) hooks.partitions.invokeExact(topic)).get(partition);
            return state == null
                    || Arrays.stream((int[]) (Object) hooks.replicas.invokeExact(state))
                    .noneMatch(id -> id == brokerId());
        });
    }

    boolean exists(String topic, int partition) {
        return HookCallException.call(() -> {
            Object found = (Object) hooks.topicByName.invokeExact((Object) hooks.topics.invokeExact(image()),
                    (Object) topic);
            return found != null && ((Map<?, ?>) (Object) hooks.partitions.invokeExact(found)).containsKey(partition);
        });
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
