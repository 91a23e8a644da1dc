// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.selector;

import io.walbridge.agent.broker.BrokerMetadata;
import io.walbridge.agent.broker.BrokerProperties;
import io.walbridge.agent.broker.PartitionHooks;
import io.walbridge.agent.zones.Zones;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.message.FetchResponseData.FetchableTopicResponse;
import org.apache.kafka.common.replica.RackAwareReplicaSelector;

import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Optional;

/** The selector's access to Kafka's replicas and metadata. A "partition" argument is a kafka.cluster.Partition. Thread-safe. */
final class Replicas extends BrokerMetadata {
    /** Stands for a missing broker id, as in Kafka's protocol. */
    static final int NONE = -1;

    /** The broker's replica.fetch.wait.max.ms, which is how long an idle follower waits for a response. */
    final Duration longPoll;
    /** The broker's broker.session.timeout.ms. The controllers are assumed to have the same value. */
    final Duration sessionTimeout;
    /** The broker's replica.selector.class, or null. */
    private final String kafkaSelector;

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
        rack = Objects.toString(BrokerProperties.of(config()).get("broker.rack"), "").trim();
        longPoll = Duration.ofMillis(config().getInt("replica.fetch.wait.max.ms"));
        sessionTimeout = Duration.ofMillis(config().getInt("broker.session.timeout.ms"));
        kafkaSelector = config().getString("replica.selector.class");
    }

    /** Whether replica.selector.class may redirect a consumer. Kafka's own class needs a rack, but another class may not. */
    boolean mayKafkaRedirect(ConsumerFetch consumer) {
        return kafkaSelector != null && (consumer.hasRack() || !kafkaSelector.equals(RackAwareReplicaSelector.class.getName()));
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
        boolean hasName = topic.topic() != null && !topic.topic().isEmpty();
        return hasName ? topic.topic() : topicName(topic.topicId());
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

    /** Whether this broker is in a partition's ISR, according to the metadata. */
    boolean isInSync(TopicPartition name) throws Throwable {
        return isInSync(name, brokerId());
    }

    private boolean isInSync(TopicPartition name, int replica) throws Throwable {
        Object registration = registration(name.topic(), name.partition());
        if (registration == null) {
            return false;
        }
        int[] isr = (int[]) (Object) hooks.isr.invokeExact(registration);
        for (int member : isr) {
            if (member == replica) {
                return true;
            }
        }
        return false;
    }

    /** Whether a partition's cleanup.policy includes compaction, by the topic's own setting or by the broker's default. */
    boolean isCompacted(Object partition) throws Throwable {
        Object log = log(partition);
        if (log == null) {
            return false;
        }
        Object logConfig = (Object) broker.logConfig.invokeExact(log);
        return (boolean) hooks.isCompacted.invokeExact(logConfig);
    }

    Offsets offsets(Object partition) throws Throwable {
        Object log = log(partition);
        if (log == null) {
            return Offsets.DELETED;
        }
        long logStart = (long) broker.logStartOffset.invokeExact(log);
        long highWatermark = (long) broker.highWatermark.invokeExact(log);
        long logEnd = (long) broker.logEndOffset.invokeExact(log);
        return new Offsets(logStart, highWatermark, logEnd);
    }

    /** Returns the offset up to which a consumer may read, or -1 if the replica has been deleted. */
    long readableEnd(Object partition, boolean isReadCommitted) throws Throwable {
        Object log = log(partition);
        if (log == null) {
            return -1;
        }
        if (isReadCommitted) {
            return (long) hooks.lastStableOffset.invokeExact(log);
        }
        return (long) broker.highWatermark.invokeExact(log);
    }

    /** Returns the followers of a partition that this broker leads, if they are in a zone and have a listener with that name. */
    List<Follower> followers(Object partition, String zone, String listener) throws Throwable {
        List<Follower> followers = new ArrayList<>();
        Object remoteReplicas = (Object) broker.remoteReplicas.invokeExact(partition);
        Object iterator = (Object) hooks.iterator.invokeExact(remoteReplicas);
        while ((boolean) broker.hasNext.invokeExact(iterator)) {
            Object replica = (Object) broker.next.invokeExact(iterator);
            int id = (int) hooks.replicaId.invokeExact(replica);
            if (isInZoneWithListener(id, zone, listener)) {
                followers.add(describeFollower(partition, replica, id));
            }
        }
        return followers;
    }

    /** @param replica Kafka's Replica, which is the leader's state of a follower */
    private Follower describeFollower(Object partition, Object replica, int id) throws Throwable {
        Object state = (Object) hooks.replicaState.invokeExact(replica);
        long lastCaughtUpMs = (long) hooks.lastCaughtUpMs.invokeExact(state);
        Duration lag = Duration.ofMillis(System.currentTimeMillis() - lastCaughtUpMs);
        boolean isInSync = isInSync(name(partition), id);
        long logStartOffset = (long) hooks.replicaLogStart.invokeExact(state);
        long logEndOffset = (long) hooks.replicaLogEnd.invokeExact(state);
        return new Follower(id, isInSync, lag, logStartOffset, logEndOffset);
    }

    private boolean isInZoneWithListener(int id, String zone, String listener) throws Throwable {
        Object registration = brokerRegistration(id);
        if (registration == null) {
            return false;
        }
        Optional<?> followerRack = (Optional<?>) (Object) broker.rack.invokeExact(registration);
        Map<?, ?> listeners = (Map<?, ?>) (Object) hooks.listeners.invokeExact(registration);
        String followerZone = zones.ofRack((String) followerRack.orElse(null));
        return zone.equals(followerZone) && listeners.containsKey(listener);
    }

    /** Returns the UnifiedLog, or null if the replica has been deleted. */
    private Object log(Object partition) throws Throwable {
        Object option = (Object) hooks.log.invokeExact(partition);
        boolean hasLog = (boolean) broker.isDefined.invokeExact(option);
        if (!hasLog) {
            return null;
        }
        return (Object) broker.get.invokeExact(option);
    }

    /** Sets a follower's high watermark. Kafka caps it at the log end offset. */
    void updateHighWatermark(Object partition, long highWatermark) throws Throwable {
        Object log = log(partition);
        if (log != null) {
            // The result is assigned because invokeExact needs the cast.
            Object unused = (Object) hooks.updateHighWatermark.invokeExact(log, highWatermark);
        }
    }

    /** Completes the fetches that wait for a partition's high watermark. The caller must hold no lock. */
    void completeDelayedFetches(Object partition) throws Throwable {
        broker.completeDelayedRequests.invokeExact(partition);
    }
}
