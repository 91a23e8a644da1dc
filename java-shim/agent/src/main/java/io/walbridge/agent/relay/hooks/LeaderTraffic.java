// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.relay.hooks;

import io.walbridge.agent.broker.LogHooks;
import io.walbridge.agent.broker.TopicRules;
import io.walbridge.agent.hook.HookCallException;
import io.walbridge.agent.relay.hooks.LeaderChangeForecast.Assignment;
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

/** Measures produce traffic and follower lag on the replicated partitions that this broker leads. */
public final class LeaderTraffic {
    private final LogHooks hooks;
    private final RelayHooks relay;
    private final Object replicaManager;
    private final Duration maxImbalance;
    private final Consumer<TopicPartition> onMarker;
    /** Only {@link #sample} adds entries. */
    private final Map<TopicPartition, Counter> counters = new ConcurrentHashMap<>();

    private static final class Counter {
        final AtomicLong bytes = new AtomicLong();
        final AtomicLong appends = new AtomicLong();
        final LeaderChangeForecast forecast = new LeaderChangeForecast(System.nanoTime());
        boolean sampled;
    }

    /** @param assignments Kafka's PartitionRegistrations, by partition */
    private record Topic(Map<?, ?> assignments, TopicTraffic.Builder traffic,
            Map<Integer, TopicFollower.Builder> followers) {
        TopicTraffic build() {
            followers.values().forEach(traffic::addFollowers);
            return traffic.build();
        }
    }

    /**
     * @param maxImbalance how long a preferred election is expected once it is possible
     * @param onMarker see {@link ClusterView#newLeaderTraffic}
     */
    LeaderTraffic(LogHooks hooks, RelayHooks relay, Object replicaManager, Duration maxImbalance,
            Consumer<TopicPartition> onMarker) {
        this.hooks = hooks;
        this.relay = relay;
        this.replicaManager = replicaManager;
        this.maxImbalance = maxImbalance;
        this.onMarker = onMarker;
    }

    /**
     * Counts a completed append. Called concurrently by request handler threads.
     *
     * @param isFromCoordinator outside internal topics, a coordinator appends only the markers that end transactions
     */
    void record(Object partition, Object records, boolean isFromCoordinator) throws Throwable {
        TopicPartition name = (TopicPartition) (Object) hooks.topicPartition.invokeExact(partition);
        Counter counter = counters.get(name);
        if (counter == null) {
            return;
        }
        int bytes = (int) hooks.recordsSize.invokeExact(records);
        counter.bytes.addAndGet(bytes);
        counter.appends.incrementAndGet();
        if (isFromCoordinator) {
            onMarker.accept(name);
        }
    }

    /** Stops counting until the next {@link #sample}. */
    public void stop() {
        counters.clear();
    }

    /**
     * Returns the traffic since the previous call, ordered by topic name. For one thread.
     *
     * @param rules returns the rule for a topic's name and its value of {@link TopicRules#TOPIC_KEY}, which may be null
     * @param maxLag replaces replica.lag.time.max.ms in Kafka's ISR check
     */
    public List<TopicTraffic> sample(BiFunction<String, Object, TopicRule> rules, Duration maxLag) {
        return HookCallException.call(() -> {
            // A topic's id and setting come from one image, so a recreated topic cannot inherit its predecessor's rule.
            Object image = (Object) hooks.image.invokeExact((Object) hooks.metadataCache.invokeExact(replicaManager));
            Map<String, Topic> topics = new TreeMap<>();
            counters.values().forEach(counter -> counter.sampled = false);
            Object partitions = (Object) hooks.leaderPartitionsIterator.invokeExact(replicaManager);
            while ((boolean) hooks.hasNext.invokeExact(partitions)) {
                Object partition = (Object) hooks.next.invokeExact(partitions);
                Object log = (Object) hooks.leaderLogIfLocal.invokeExact(partition);
                Object replicas = (Object) hooks.remoteReplicas.invokeExact(partition);
                if (!(boolean) hooks.isDefined.invokeExact(log) || (boolean) hooks.isEmpty.invokeExact(replicas)) {
                    continue;
                }
                TopicPartition name = (TopicPartition) (Object) hooks.topicPartition.invokeExact(partition);
                Topic topic = topics.computeIfAbsent(name.topic(),
                        key -> HookCallException.call(() -> findTopic(image, key, rules)));
                if (topic != null) {
                    sampleAppends(topic, name);
                    sampleLag(topic, name.partition(), (Object) hooks.get.invokeExact(log), replicas, maxLag);
                }
            }
            counters.values().removeIf(counter -> !counter.sampled);
            return topics.values().stream().map(Topic::build).toList();
        });
    }

    /** Returns null if the topic has been deleted. */
    private Topic findTopic(Object image, String name, BiFunction<String, Object, TopicRule> rules) throws Throwable {
        Object topic = (Object) hooks.topicByName.invokeExact((Object) hooks.topics.invokeExact(image), (Object) name);
        if (topic == null) {
            return null;
        }
        Uuid id = (Uuid) (Object) relay.topicId.invokeExact(topic);
        Map<?, ?> settings = (Map<?, ?>) (Object) relay.resourceConfig.invokeExact(
                (Object) hooks.configs.invokeExact(image), (Object) new ConfigResource(ConfigResource.Type.TOPIC, name));
        Map<?, ?> assignments = (Map<?, ?>) (Object) hooks.partitions.invokeExact(topic);
        TopicTraffic.Builder traffic = TopicTraffic.newBuilder().setName(name).setTopicId(ProtoMapping.bytes(id))
                .setRule(rules.apply(name, settings.get(TopicRules.TOPIC_KEY)));
        return new Topic(assignments, traffic, new TreeMap<>());
    }

    private void sampleAppends(Topic topic, TopicPartition name) throws Throwable {
        Counter counter = counters.computeIfAbsent(name, any -> new Counter());
        counter.sampled = true;
        long bytes = counter.bytes.getAndSet(0);
        long appends = counter.appends.getAndSet(0);
        TopicTraffic.Builder traffic = topic.traffic;
        traffic.setPartitions(traffic.getPartitions() + 1);
        traffic.setBytes(traffic.getBytes() + bytes);

        Object registration = topic.assignments.get(name.partition());
        if (registration != null
                && counter.forecast.expectsLeaderChange(assignment(registration), maxImbalance, System.nanoTime())) {
            traffic.addLeaderChangePartitions(name.partition());
        } else {
            traffic.setEligibleBytes(traffic.getEligibleBytes() + bytes);
            traffic.setEligibleBatches(traffic.getEligibleBatches() + appends);
        }
    }

    private Assignment assignment(Object registration) throws Throwable {
        return new Assignment((int) hooks.assignedLeader.invokeExact(registration),
                (int[]) (Object) relay.assignedReplicas.invokeExact(registration),
                (int[]) (Object) relay.assignedIsr.invokeExact(registration),
                (int[]) (Object) relay.removingReplicas.invokeExact(registration));
    }

    private void sampleLag(Topic topic, int partition, Object log, Object replicas, Duration maxLag) throws Throwable {
        long logEnd = (long) hooks.logEndOffset.invokeExact(log);
        long now = System.currentTimeMillis();
        for (Object each = (Object) relay.iterator.invokeExact(replicas); (boolean) hooks.hasNext.invokeExact(each); ) {
            Object replica = (Object) hooks.next.invokeExact(each);
            var follower = topic.followers.computeIfAbsent((int) relay.replicaId.invokeExact(replica),
                    id -> TopicFollower.newBuilder().setBrokerId(id));
            follower.setPartitions(follower.getPartitions() + 1);
            Object state = (Object) relay.replicaState.invokeExact(replica);
            long lagMs = (long) relay.replicaLogEnd.invokeExact(state) >= logEnd ? 0
                    : now - (long) relay.lastCaughtUpMs.invokeExact(state);
            if (lagMs > maxLag.toMillis()) {
                follower.addLaggingPartitions(partition);
            }
        }
    }
}
