// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.selector;

import io.walbridge.agent.broker.BrokerMetadata;
import io.walbridge.agent.broker.PartitionHooks;
import io.walbridge.agent.zones.Zones;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.message.FetchResponseData.FetchableTopicResponse;

import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Optional;

/** Reads the state of Kafka's replicas. A "partition" argument is a kafka.cluster.Partition. Thread-safe. */
final class Replicas extends BrokerMetadata {
    /** Stands for a missing broker id, as in Kafka's protocol. */
    static final int NONE = -1;

    /** The broker's replica.fetch.wait.max.ms, for which an idle follower hears nothing from its leader. */
    final Duration longPoll;
    /** Whether replica.selector.class is set. */
    final boolean hasKafkaSelector;

    private final PartitionHooks broker;
    private final SelectorHooks hooks;
    private final Zones zones;
    /** This broker's rack, or "". */
    private final String rack;

    /** The offsets of a local log. All are -1 if the replica has been deleted. */
    record Offsets(long logStart, long highWatermark, long logEnd) {
        static final Offsets DELETED = new Offsets(-1, -1, -1);
    }

    Replicas(PartitionHooks broker, SelectorHooks hooks, Object replicaManager, Zones zones) {
        super(broker, replicaManager);
        this.broker = broker;
        this.hooks = hooks;
        this.zones = zones;
        rack = Objects.toString(config().originals().get("broker.rack"), "").trim();
        longPoll = Duration.ofMillis(config().getInt("replica.fetch.wait.max.ms"));
        hasKafkaSelector = config().getString("replica.selector.class") != null;
    }

    /** Returns this broker's zone, or "". */
    String zone() {
        return zones.ofRack(rack);
    }

    TopicPartition name(Object partition) throws Throwable {
        return (TopicPartition) (Object) broker.topicPartition.invokeExact(partition);
    }

    /** Returns the name of a topic in a Fetch response, which has only the id from version 13. */
    String topicName(FetchableTopicResponse topic) {
        return topic.topic() == null || topic.topic().isEmpty() ? topicName(topic.topicId()) : topic.topic();
    }

    boolean isLeader(Object partition) throws Throwable {
        return (boolean) broker.isLeader.invokeExact(partition);
    }

    int leaderEpoch(Object partition) throws Throwable {
        return (int) broker.getLeaderEpoch.invokeExact(partition);
    }

    /** Returns a partition's leader according to the metadata, or {@link #NONE} if it has none or is led by this broker. */
    int remoteLeader(TopicPartition name) throws Throwable {
        int leader = leader(name.topic(), name.partition());
        return leader == brokerId() ? NONE : leader;
    }

    boolean isInSync(TopicPartition name) throws Throwable {
        return isInSync(name, brokerId());
    }

    private boolean isInSync(TopicPartition name, int replica) throws Throwable {
        Object assignment = registration(name.topic(), name.partition());
        if (assignment == null) {
            return false;
        }
        for (int member : (int[]) (Object) hooks.isr.invokeExact(assignment)) {
            if (member == replica) {
                return true;
            }
        }
        return false;
    }

    Offsets offsets(Object partition) throws Throwable {
        Object log = log(partition);
        if (log == null) {
            return Offsets.DELETED;
        }
        return new Offsets((long) broker.logStartOffset.invokeExact(log), (long) broker.highWatermark.invokeExact(log),
                (long) broker.logEndOffset.invokeExact(log));
    }

    /** Returns the offset up to which a consumer may read. */
    long readableEnd(Object partition, boolean isReadCommitted) throws Throwable {
        Object log = log(partition);
        if (log == null) {
            return -1;
        }
        return isReadCommitted ? (long) hooks.lastStableOffset.invokeExact(log) : (long) broker.highWatermark.invokeExact(log);
    }

    /** Returns a leader's followers that are in a zone and have a listener. */
    List<Follower> followers(Object partition, String zone, String listener) throws Throwable {
        List<Follower> followers = new ArrayList<>();
        Object replicas = (Object) hooks.iterator.invokeExact((Object) broker.remoteReplicas.invokeExact(partition));
        while ((boolean) broker.hasNext.invokeExact(replicas)) {
            Object replica = (Object) broker.next.invokeExact(replicas);
            int id = (int) hooks.replicaId.invokeExact(replica);
            if (serves(id, zone, listener)) {
                Object state = (Object) hooks.replicaState.invokeExact(replica);
                Duration lag = Duration.ofMillis(System.currentTimeMillis() - (long) hooks.lastCaughtUpMs.invokeExact(state));
                followers.add(new Follower(id, isInSync(name(partition), id), lag,
                        (long) hooks.replicaLogStart.invokeExact(state), (long) hooks.replicaLogEnd.invokeExact(state)));
            }
        }
        return followers;
    }

    private boolean serves(int id, String zone, String listener) throws Throwable {
        Object registration = brokerRegistration(id);
        if (registration == null) {
            return false;
        }
        Optional<?> followerRack = (Optional<?>) (Object) broker.rack.invokeExact(registration);
        Map<?, ?> listeners = (Map<?, ?>) (Object) hooks.listeners.invokeExact(registration);
        return zone.equals(zones.ofRack((String) followerRack.orElse(null))) && listeners.containsKey(listener);
    }

    /** Returns the UnifiedLog, or null. */
    Object log(Object partition) throws Throwable {
        Object option = (Object) hooks.log.invokeExact(partition);
        return (boolean) broker.isDefined.invokeExact(option) ? (Object) broker.get.invokeExact(option) : null;
    }

    /** Sets a follower's high watermark. Kafka caps it at the log end offset. */
    void updateHighWatermark(Object partition, long highWatermark) throws Throwable {
        Object log = log(partition);
        if (log != null) {
            Object unused = (Object) hooks.updateHighWatermark.invokeExact(log, highWatermark);
        }
    }

    /** Completes the fetches that wait for a partition's high watermark. The caller must hold no lock. */
    void completeDelayedFetches(Object partition) throws Throwable {
        broker.completeDelayedRequests.invokeExact(partition);
    }
}
