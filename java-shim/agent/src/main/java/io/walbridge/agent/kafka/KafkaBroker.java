// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.kafka;

import io.walbridge.agent.broker.Broker;
import io.walbridge.agent.broker.BrokerEvents;
import io.walbridge.agent.broker.BrokerState;
import io.walbridge.agent.broker.DynamicConfig;
import io.walbridge.agent.broker.LeaderPartition;
import io.walbridge.agent.broker.LogHooks;
import io.walbridge.agent.broker.MetaProperties;
import io.walbridge.agent.durable.AckEvents;
import io.walbridge.agent.durable.DurableAcks;
import io.walbridge.agent.hook.HookCallException;
import io.walbridge.agent.hook.HookMismatchException;
import org.apache.kafka.common.TopicIdPartition;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.Uuid;

import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Set;

/** Implements {@link Broker} on top of kafka.server.ReplicaManager. */
public final class KafkaBroker implements Broker {
    private final LogHooks hooks;
    private final Object replicaManager;
    private final String clusterId;
    private final int id;
    private final String rack;
    private final Map<Uuid, Path> logDirectories;
    /** Null if durable acks are disabled. */
    private final DurableAcks acks = AckEvents.acks();
    private final BrokerState metadata;
    private Object seenDurableTopics;
    private Object seenConfigs;
    private long configChanges;

    private KafkaBroker(LogHooks hooks, Object replicaManager) throws IOException {
        this.hooks = hooks;
        this.replicaManager = replicaManager;
        metadata = acks == null ? new BrokerState(hooks, replicaManager) : acks.metadata();
        Map<String, Object> properties = config();
        clusterId = MetaProperties.clusterId(properties);
        id = MetaProperties.brokerId(properties);
        rack = Objects.toString(properties.get("broker.rack"), "").trim();
        logDirectories = Map.copyOf(MetaProperties.logDirectories(properties));
    }

    /**
     * @throws HookMismatchException naming the first hook that is not as expected
     * @throws IOException if the cluster's id cannot be read
     */
    public static KafkaBroker of(Object replicaManager) throws HookMismatchException, IOException {
        return new KafkaBroker(new LogHooks(replicaManager.getClass().getClassLoader()), replicaManager);
    }

    /** See {@link DynamicConfig#properties}. */
    private Map<String, Object> config() {
        return new DynamicConfig(hooks, replicaManager).properties();
    }

    public LogHooks hooks() {
        return hooks;
    }

    @Override
    public String clusterId() {
        return clusterId;
    }

    @Override
    public int id() {
        return id;
    }

    @Override
    public String rack() {
        return rack;
    }

    @Override
    public long epoch() {
        return metadata.epoch();
    }

    @Override
    public boolean hasStarted() {
        return metadata.hasStarted();
    }

    @Override
    public synchronized long leadershipVersion() {
        Object durableTopics = acks == null ? null : acks.topics();
        Object configs = metadata.configs();
        if (configs != seenConfigs || durableTopics != seenDurableTopics) {
            seenConfigs = configs;
            seenDurableTopics = durableTopics;
            configChanges++;
        }
        return BrokerEvents.deltasApplied() + configChanges;
    }

    @Override
    public void onLeadershipChange(Runnable listener) {
        BrokerEvents.onDelta(listener);
    }

    @Override
    public void removeOnLeadershipChange(Runnable listener) {
        BrokerEvents.removeOnDelta(listener);
    }

    @Override
    public List<LeaderPartition> leaderPartitions() {
        return List.copyOf(leaders());
    }

    @Override
    public List<LeaderPartition> leaderPartitions(Set<Uuid> topics) {
        return topics.isEmpty() ? List.of()
                : List.copyOf(leaders().stream().filter(leader -> topics.contains(leader.id().topicId())).toList());
    }

    private List<KafkaLeaderPartition> leaders() {
        return HookCallException.call(() -> {
            List<KafkaLeaderPartition> leader = new ArrayList<>();
            for (Object partition : metadata.leaderPartitions()) {
                KafkaLeaderPartition now = wrap(partition);
                if (now != null) {
                    leader.add(now);
                }
            }
            return leader;
        });
    }

    /** Returns null if this broker is no longer the leader, or leadership is changing. */
    private KafkaLeaderPartition wrap(Object partition) throws Throwable {
        int leaderEpoch = (int) hooks.getLeaderEpoch.invokeExact(partition);
        Object log = (Object) hooks.leaderLogIfLocal.invokeExact(partition);
        Object topicId = (Object) hooks.topicId.invokeExact(partition);
        if (!(boolean) hooks.isDefined.invokeExact(log) || !(boolean) hooks.isDefined.invokeExact(topicId)) {
            return null;
        }
        TopicPartition name = (TopicPartition) (Object) hooks.topicPartition.invokeExact(partition);
        Uuid id = (Uuid) (Object) hooks.get.invokeExact(topicId);
        KafkaLeaderPartition leader = new KafkaLeaderPartition(hooks, partition, (Object) hooks.get.invokeExact(log),
                new TopicIdPartition(id, name), leaderEpoch, acks);
        return leader.isStillLeader() ? leader : null;
    }

    @Override
    public Set<Uuid> topicIds() {
        return metadata.topicIds();
    }

    @Override
    public List<Integer> liveBrokers() {
        return metadata.liveBrokers();
    }

    @Override
    public boolean supportsDurableAcks(int broker) {
        return metadata.supportsFeature(broker, AckEvents.FEATURE);
    }

    @Override
    public Map<Uuid, Path> logDirectories() {
        return logDirectories;
    }

    @Override
    public boolean hasDurableAcks() {
        return acks != null;
    }

    @Override
    public void setUploading(boolean running) {
        if (acks == null) {
            return;
        }
        acks.setUploading(running);
        if (!running) {
            config(); // Waits for a reconfiguration in progress, which may deselect topics.
            leaders().forEach(LeaderPartition::releaseAcks);
        }
    }

    @Override
    public int blockedPartitions() {
        return acks == null ? 0 : (int) leaders().stream().filter(KafkaLeaderPartition::isBlocked).count();
    }

    @Override
    public void setBackpressure(Backpressure level) {
        if (acks != null) {
            acks.setBackpressure(level);
        }
    }

    @Override
    public long freeBytes(Uuid logDirectory) {
        Path directory = logDirectories.get(logDirectory);
        return directory == null ? Long.MAX_VALUE : directory.toFile().getUsableSpace();
    }

    @Override
    public Object records(ByteBuffer batches) {
        return HookCallException.call(() -> (Object) hooks.readableRecords.invokeExact((Object) batches));
    }
}
