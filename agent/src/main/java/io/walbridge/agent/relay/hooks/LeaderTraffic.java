// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.relay.hooks;

import io.walbridge.agent.broker.LogHooks;
import io.walbridge.agent.broker.TopicRules;
import io.walbridge.agent.hook.HookCallException;
import io.walbridge.proto.v1.TopicFollower;
import io.walbridge.proto.v1.TopicRule;
import io.walbridge.proto.v1.TopicTraffic;
import io.walbridge.shim.ProtoMapping;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.Uuid;
import org.apache.kafka.common.config.ConfigResource;

import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.TreeMap;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.atomic.AtomicLong;
import java.util.function.BiFunction;
import java.util.function.Consumer;

/**
 * Describes the replicated partitions that this broker leads, as the input of the routing decision: each topic's rule and produce
 * traffic, its followers and their lag, and the expected leader changes.
 *
 * <p>Appending threads call {@link #recordAppend}. Only the router's thread calls the other methods.
 */
public final class LeaderTraffic {
    private final LogHooks hooks;
    private final RelayHooks relay;
    private final Object replicaManager;
    private final Consumer<TopicPartition> onTransactionMarker;
    /** The partitions that the latest sample has found. Only {@link #sample} adds entries. */
    private final Map<TopicPartition, PartitionState> partitions = new ConcurrentHashMap<>();

    /** What is kept about one partition from one sample to the next. */
    private static final class PartitionState {
        /** The bytes that have been appended since the previous sample. */
        final AtomicLong bytes = new AtomicLong();
        final AtomicLong appends = new AtomicLong();
        /** Whether the running sample has found the partition. The sample removes the partitions that it has not found. */
        boolean isInSample;
    }

    /**
     * Collects the partitions of one topic during one sample.
     *
     * @param registrations Kafka's PartitionRegistrations, by partition
     * @param followers by broker id
     */
    private record TopicSample(Map<?, ?> registrations, TopicTraffic.Builder traffic, Map<Integer, TopicFollower.Builder> followers) {
        TopicTraffic build() {
            followers.values().forEach(traffic::addFollowers);
            return traffic.build();
        }
    }

    /** @param onTransactionMarker see {@link ClusterView#newLeaderTraffic} */
    LeaderTraffic(LogHooks hooks, RelayHooks relay, Object replicaManager, Consumer<TopicPartition> onTransactionMarker) {
        this.hooks = hooks;
        this.relay = relay;
        this.replicaManager = replicaManager;
        this.onTransactionMarker = onTransactionMarker;
    }

    /**
     * Counts a completed append. Thread-safe.
     *
     * @param isFromCoordinator outside internal topics, a coordinator appends only the markers that end transactions
     */
    void recordAppend(Object partition, Object records, boolean isFromCoordinator) throws Throwable {
        TopicPartition name = (TopicPartition) (Object) hooks.topicPartition.invokeExact(partition);
        PartitionState state = partitions.get(name);
        if (state == null) {
            return;
        }
        int bytes = (int) hooks.recordsSize.invokeExact(records);
        state.bytes.addAndGet(bytes);
        state.appends.incrementAndGet();
        if (isFromCoordinator) {
            onTransactionMarker.accept(name);
        }
    }

    /** Stops counting until the next {@link #sample}. */
    public void stop() {
        partitions.clear();
    }

    /**
     * Returns the traffic since the previous call, ordered by topic name.
     *
     * @param rules returns the rule for a topic's name and its value of {@link TopicRules#TOPIC_KEY}, which may be null
     * @param maxLag a follower is lagging if it fails Kafka's ISR check with this value of replica.lag.time.max.ms
     */
    public List<TopicTraffic> sample(BiFunction<String, Object, TopicRule> rules, Duration maxLag) {
        return HookCallException.call(() -> sampleTopics(rules, maxLag));
    }

    private List<TopicTraffic> sampleTopics(BiFunction<String, Object, TopicRule> rules, Duration maxLag) throws Throwable {
        // A topic's id and setting come from one metadata image, so a recreated topic cannot inherit its predecessor's rule.
        Object metadataCache = (Object) hooks.metadataCache.invokeExact(replicaManager);
        Object image = (Object) hooks.image.invokeExact(metadataCache);
        Map<String, TopicSample> topics = new TreeMap<>();
        for (PartitionState state : partitions.values()) {
            state.isInSample = false;
        }

        Object leaderPartitions = (Object) hooks.leaderPartitionsIterator.invokeExact(replicaManager);
        while ((boolean) hooks.hasNext.invokeExact(leaderPartitions)) {
            Object partition = (Object) hooks.next.invokeExact(leaderPartitions);
            Object optionalLog = (Object) hooks.leaderLogIfLocal.invokeExact(partition);
            Object followers = (Object) hooks.remoteReplicas.invokeExact(partition);
            boolean isLeader = (boolean) hooks.isDefined.invokeExact(optionalLog);
            if (!isLeader || (boolean) hooks.isEmpty.invokeExact(followers)) {
                continue;
            }
            TopicPartition name = (TopicPartition) (Object) hooks.topicPartition.invokeExact(partition);
            TopicSample topic = topics.get(name.topic());
            if (topic == null) {
                topic = newTopicSample(image, name.topic(), rules);
                if (topic == null) {
                    continue;
                }
                topics.put(name.topic(), topic);
            }
            sampleAppends(topic, name);
            Object log = (Object) hooks.get.invokeExact(optionalLog);
            sampleFollowers(topic, name.partition(), log, followers, maxLag);
        }

        partitions.values().removeIf(state -> !state.isInSample);
        return topics.values().stream().map(TopicSample::build).toList();
    }

    /** Returns null if the topic has been deleted. */
    private TopicSample newTopicSample(Object image, String name, BiFunction<String, Object, TopicRule> rules) throws Throwable {
        Object topicsImage = (Object) hooks.topics.invokeExact(image);
        Object topicImage = (Object) hooks.topicByName.invokeExact(topicsImage, (Object) name);
        if (topicImage == null) {
            return null;
        }
        Uuid topicId = (Uuid) (Object) hooks.idOfTopic.invokeExact(topicImage);
        Object configsImage = (Object) hooks.configs.invokeExact(image);
        Object resource = new ConfigResource(ConfigResource.Type.TOPIC, name);
        Map<?, ?> settings = (Map<?, ?>) (Object) hooks.resourceConfig.invokeExact(configsImage, resource);
        Map<?, ?> registrations = (Map<?, ?>) (Object) hooks.partitions.invokeExact(topicImage);
        TopicTraffic.Builder traffic = TopicTraffic.newBuilder()
                .setName(name)
                .setTopicId(ProtoMapping.bytes(topicId))
                .setRule(rules.apply(name, settings.get(TopicRules.TOPIC_KEY)));
        return new TopicSample(registrations, traffic, new TreeMap<>());
    }

    /** Moves a partition's counts to its topic. They are eligible for the relay unless the partition's leader is about to change. */
    private void sampleAppends(TopicSample topic, TopicPartition name) throws Throwable {
        PartitionState state = partitions.computeIfAbsent(name, key -> new PartitionState());
        state.isInSample = true;
        long bytes = state.bytes.getAndSet(0);
        long appends = state.appends.getAndSet(0);
        TopicTraffic.Builder traffic = topic.traffic;
        traffic.setPartitions(traffic.getPartitions() + 1);
        traffic.setBytes(traffic.getBytes() + bytes);

        Object registration = topic.registrations.get(name.partition());
        if (registration != null && assignmentOf(registration).expectsLeaderChange()) {
            traffic.addLeaderChangePartitions(name.partition());
        } else {
            traffic.setEligibleBytes(traffic.getEligibleBytes() + bytes);
            traffic.setEligibleBatches(traffic.getEligibleBatches() + appends);
        }
    }

    private Assignment assignmentOf(Object registration) throws Throwable {
        int leader = (int) hooks.assignedLeader.invokeExact(registration);
        int[] replicas = (int[]) (Object) hooks.replicas.invokeExact(registration);
        int[] isr = (int[]) (Object) relay.assignedIsr.invokeExact(registration);
        int[] removing = (int[]) (Object) relay.removingReplicas.invokeExact(registration);
        return new Assignment(leader, replicas, isr, removing);
    }

    /**
     * Adds the followers of one partition to its topic, and notes the followers that are lagging.
     *
     * @param replicas the Scala collection of the partition's remote replicas
     */
    private void sampleFollowers(TopicSample topic, int partition, Object log, Object replicas, Duration maxLag) throws Throwable {
        long logEndOffset = (long) hooks.logEndOffset.invokeExact(log);
        long nowMs = System.currentTimeMillis();
        Object iterator = (Object) relay.iterator.invokeExact(replicas);
        while ((boolean) hooks.hasNext.invokeExact(iterator)) {
            Object replica = (Object) hooks.next.invokeExact(iterator);
            int brokerId = (int) relay.replicaId.invokeExact(replica);
            TopicFollower.Builder follower =
                    topic.followers.computeIfAbsent(brokerId, id -> TopicFollower.newBuilder().setBrokerId(id));
            follower.setPartitions(follower.getPartitions() + 1);
            if (lagMs(replica, logEndOffset, nowMs) > maxLag.toMillis()) {
                follower.addLaggingPartitions(partition);
            }
        }
    }

    /** Returns the time since a follower was last caught up, as Kafka's ISR check computes it. */
    private long lagMs(Object replica, long leaderLogEndOffset, long nowMs) throws Throwable {
        Object state = (Object) relay.replicaState.invokeExact(replica);
        long followerLogEndOffset = (long) relay.replicaLogEnd.invokeExact(state);
        if (followerLogEndOffset >= leaderLogEndOffset) {
            return 0;
        }
        return nowMs - (long) relay.lastCaughtUpMs.invokeExact(state);
    }
}
