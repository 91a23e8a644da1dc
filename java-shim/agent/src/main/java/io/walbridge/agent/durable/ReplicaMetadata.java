// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.durable;

import io.walbridge.agent.broker.BrokerState;
import io.walbridge.agent.broker.LogHooks;
import io.walbridge.agent.hook.HookCallException;
import org.apache.kafka.common.TopicPartition;

import java.util.Arrays;
import java.util.List;
import java.util.Map;

/** Reads the partitions' replicas from the metadata image. Thread-safe; takes none of Kafka's locks. */
public class ReplicaMetadata extends BrokerState {
    private final LogHooks hooks;
    private final AckHooks acks;

    public ReplicaMetadata(LogHooks hooks, AckHooks acks, Object replicaManager) {
        super(hooks, replicaManager);
        this.hooks = hooks;
        this.acks = acks;
    }

    /**
     * Whether the partition has RF=1, before or after an ongoing reassignment. A failover adds a replica with an empty
     * log and elects it. Also true for an unknown partition.
     */
    public boolean isUnreplicated(TopicPartition name) {
        return HookCallException.call(() -> {
            Object state = registration(name.topic(), name.partition());
            return state == null || ((int[]) (Object) acks.replicas.invokeExact(state)).length <= 1 + Math.max(
                    ((int[]) (Object) acks.addingReplicas.invokeExact(state)).length,
                    ((int[]) (Object) acks.removingReplicas.invokeExact(state)).length);
        });
    }

    /** The partition's replicas, except this broker and those that an ongoing reassignment adds. */
    public List<Integer> otherOriginalReplicas(TopicPartition name) {
        return HookCallException.call(() -> {
            Object state = registration(name.topic(), name.partition());
            int[] adding = (int[]) (Object) acks.addingReplicas.invokeExact(state);
            return Arrays.stream((int[]) (Object) acks.replicas.invokeExact(state))
                    .filter(id -> id != brokerId() && Arrays.stream(adding).noneMatch(added -> added == id))
                    .boxed().toList();
        });
    }

    /** Whether the partition's ISR has more than one member. */
    public boolean hasFollowerInSync(TopicPartition name) {
        return HookCallException.call(() -> {
            Object state = registration(name.topic(), name.partition());
            return state != null && ((int[]) (Object) acks.registeredIsr.invokeExact(state)).length > 1;
        });
    }

    public boolean exists(String topic, int partition) {
        return HookCallException.call(() -> registration(topic, partition) != null);
    }

    /** Whether the metadata places one of this broker's replicas in a log directory that it has not registered. */
    public boolean hasReplicaInLostDirectory() {
        return HookCallException.call(() -> {
            Object self = brokerRegistration(brokerId());
            Object topics = topics();
            for (Object topic : ((Map<?, ?>) (Object) hooks.topicsById.invokeExact(topics)).values()) {
                for (Object partition : ((Map<?, ?>) (Object) hooks.partitions.invokeExact(topic)).values()) {
                    int[] replicas = (int[]) (Object) acks.replicas.invokeExact(partition);
                    Object[] directories = (Object[]) (Object) acks.directories.invokeExact(partition);
                    for (int i = 0; i < replicas.length && self != null; i++) {
                        if (replicas[i] == brokerId()
                                && !(boolean) acks.hasOnlineDir.invokeExact(self, directories[i])) {
                            return true;
                        }
                    }
                }
            }
            return false;
        });
    }
}
