// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.durable;

import io.walbridge.agent.broker.BrokerState;
import io.walbridge.agent.broker.LogHooks;
import io.walbridge.agent.hook.HookCallException;
import org.apache.kafka.common.TopicPartition;

import java.lang.invoke.MethodHandle;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.Map;

/** Adds the assignment of replicas to the {@link BrokerState}. It is thread-safe, and takes none of Kafka's locks. */
class ReplicaMetadata extends BrokerState {
    private final LogHooks hooks;
    private final AckHooks ackHooks;

    ReplicaMetadata(LogHooks hooks, AckHooks ackHooks, Object replicaManager) {
        super(hooks, replicaManager);
        this.hooks = hooks;
        this.ackHooks = ackHooks;
    }

    /**
     * Whether the partition has RF=1, before or after an ongoing reassignment. That includes a failover, which adds a replica
     * with an empty log and elects it. It is also true for an unknown partition.
     */
    boolean isUnreplicated(TopicPartition name) {
        return HookCallException.call(() -> {
            Object partition = registration(name.topic(), name.partition());
            if (partition == null) {
                return true;
            }
            // During a reassignment, the replicas include both those that are being added and those being removed.
            int replicas = brokerIds(ackHooks.replicas, partition).length;
            int replicasBefore = replicas - brokerIds(ackHooks.addingReplicas, partition).length;
            int replicasAfter = replicas - brokerIds(ackHooks.removingReplicas, partition).length;
            return replicasBefore <= 1 || replicasAfter <= 1;
        });
    }

    /** Returns the partition's replicas, except this broker and the replicas that an ongoing reassignment adds. */
    List<Integer> otherOriginalReplicas(TopicPartition name) {
        return HookCallException.call(() -> {
            Object partition = registration(name.topic(), name.partition());
            List<Integer> adding = Arrays.stream(brokerIds(ackHooks.addingReplicas, partition)).boxed().toList();
            List<Integer> others = new ArrayList<>();
            for (int replica : brokerIds(ackHooks.replicas, partition)) {
                if (replica != brokerId() && !adding.contains(replica)) {
                    others.add(replica);
                }
            }
            return others;
        });
    }

    /** Whether the partition's ISR has more than one member. */
    boolean hasFollowerInSync(TopicPartition name) {
        return HookCallException.call(() -> {
            Object partition = registration(name.topic(), name.partition());
            return partition != null && brokerIds(ackHooks.registeredIsr, partition).length > 1;
        });
    }

    boolean exists(String topic, int partition) {
        return HookCallException.call(() -> registration(topic, partition) != null);
    }

    /** Whether the metadata places one of this broker's replicas in a log directory that the broker has not registered. */
    boolean hasReplicaInLostDirectory() {
        return HookCallException.call(() -> {
            Object ownRegistration = brokerRegistration(brokerId());
            if (ownRegistration == null) {
                return false;
            }
            Map<?, ?> topicsById = (Map<?, ?>) (Object) hooks.topicsById.invokeExact(topics());
            for (Object topic : topicsById.values()) {
                Map<?, ?> partitions = (Map<?, ?>) (Object) hooks.partitions.invokeExact(topic);
                for (Object partition : partitions.values()) {
                    if (isInLostDirectory(partition, ownRegistration)) {
                        return true;
                    }
                }
            }
            return false;
        });
    }

    private boolean isInLostDirectory(Object partition, Object ownRegistration) throws Throwable {
        // The two arrays correspond by index.
        int[] replicas = brokerIds(ackHooks.replicas, partition);
        Object[] directories = (Object[]) (Object) ackHooks.directories.invokeExact(partition);
        for (int i = 0; i < replicas.length; i++) {
            if (replicas[i] == brokerId() && !(boolean) ackHooks.hasOnlineDir.invokeExact(ownRegistration, directories[i])) {
                return true;
            }
        }
        return false;
    }

    /** Reads one of the arrays of broker ids in a PartitionRegistration. */
    private static int[] brokerIds(MethodHandle getter, Object partition) throws Throwable {
        return (int[]) (Object) getter.invokeExact(partition);
    }
}
