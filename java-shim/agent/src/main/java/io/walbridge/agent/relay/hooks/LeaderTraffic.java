// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.relay.hooks;

import io.walbridge.agent.broker.BrokerHooks;
import io.walbridge.agent.broker.TopicRules;
import io.walbridge.agent.hook.HookCallException;
import io.walbridge.agent.pipelining.ProducePipelining;
import io.walbridge.agent.pipelining.ProducerMeter;
import io.walbridge.agent.relay.hooks.PartitionRoute.Assignment;
import io.walbridge.proto.v1.TopicFollower;
import io.walbridge.proto.v1.TopicRule;
import io.walbridge.proto.v1.TopicTraffic;
import io.walbridge.shim.ProtoMapping;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.Uuid;
import org.apache.kafka.common.config.ConfigResource;

import java.time.Duration;
import java.util.EnumSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.TreeMap;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.atomic.AtomicLong;
import java.util.function.BiFunction;
import java.util.function.ObjIntConsumer;

/**
 * Measures produce traffic and follower lag on the replicated partitions that this broker leads, and protects the
 * appends of latency-bound producers (ADR 20).
 */
public final class LeaderTraffic {
    private static final Set<TopicRule> RELAYABLE =
            EnumSet.of(TopicRule.TOPIC_RULE_NONE, TopicRule.TOPIC_RULE_INCLUDED, TopicRule.TOPIC_RULE_TOPIC_ENABLED);

    private final BrokerHooks hooks;
    private final RelayHooks relay;
    private final Object replicaManager;
    private final int brokerId;
    private final ProducePipelining pipelining;
    private final Duration maxImbalance;
    private final ObjIntConsumer<Uuid> release;
    /** Only {@link #sample} adds entries, so the produce path does one failed lookup while the relay is not in use. */
    private final Map<TopicPartition, Counter> counters = new ConcurrentHashMap<>();

    private static final class Counter {
        final AtomicLong bytes = new AtomicLong();
        final AtomicLong appends = new AtomicLong();
        final AtomicBoolean hasProtectedAppends = new AtomicBoolean();
        final PartitionRoute route = new PartitionRoute(System.nanoTime());
        volatile Uuid topicId;
        /** Null if the topic is direct by its configuration. */
        volatile ProducerMeter.Topic measured;
        boolean sampled;
    }

    /**
     * @param assignments Kafka's PartitionRegistrations, by partition
     * @param share the fraction of them that this broker leads
     */
    private record Topic(Uuid id, Map<?, ?> assignments, double share, TopicTraffic.Builder traffic,
            Map<Integer, TopicFollower.Builder> followers) {
        TopicTraffic build() {
            followers.values().forEach(traffic::addFollowers);
            return traffic.build();
        }
    }

    /**
     * @param maxImbalance how long a preferred election is expected once it is possible
     * @param release called on the appending thread with the topic id and partition of each protected append
     */
    LeaderTraffic(BrokerHooks hooks, RelayHooks relay, Object replicaManager, int brokerId,
            ProducePipelining pipelining, Duration maxImbalance, ObjIntConsumer<Uuid> release) {
        this.hooks = hooks;
        this.relay = relay;
        this.replicaManager = replicaManager;
        this.brokerId = brokerId;
        this.pipelining = pipelining;
        this.maxImbalance = maxImbalance;
        this.release = release;
    }

    /** Counts a completed append. Called concurrently by request handler threads. */
    void record(Object partition, Object records, int requiredAcks) throws Throwable {
        TopicPartition name = (TopicPartition) (Object) hooks.topicPartition.invokeExact(partition);
        Counter counter = counters.get(name);
        if (counter == null) {
            return;
        }
        int bytes = (int) hooks.recordsSize.invokeExact(records);
        counter.bytes.addAndGet(bytes);
        counter.appends.incrementAndGet();
        ProducerMeter.Topic topic = counter.measured;
        if (requiredAcks == -1 && topic != null && !pipelining.measureAppend(topic, name.partition(), bytes)
                && topic.isAutomatic()) {
            counter.hasProtectedAppends.set(true);
            release.accept(counter.topicId, name.partition());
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
                    sampleRoute(topic, name);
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
        Map<?, ?> settings = (Map<?, ?>) (Object) hooks.resourceConfig.invokeExact(
                (Object) hooks.configs.invokeExact(image), (Object) new ConfigResource(ConfigResource.Type.TOPIC, name));
        Map<?, ?> assignments = (Map<?, ?>) (Object) hooks.partitions.invokeExact(topic);
        double led = 0;
        for (Object registration : assignments.values()) {
            led += (int) hooks.assignedLeader.invokeExact(registration) == brokerId ? 1 : 0;
        }
        return new Topic(id, assignments, led / assignments.size(),
                TopicTraffic.newBuilder().setName(name).setTopicId(ProtoMapping.bytes(id))
                        .setRule(rules.apply(name, settings.get(TopicRules.TOPIC_KEY))), new TreeMap<>());
    }

    private void sampleRoute(Topic topic, TopicPartition name) throws Throwable {
        TopicTraffic.Builder traffic = topic.traffic.setPartitions(topic.traffic.getPartitions() + 1);
        Counter counter = counters.computeIfAbsent(name, any -> new Counter());
        counter.sampled = true;
        counter.topicId = topic.id;
        boolean isAutomatic = traffic.getRule() == TopicRule.TOPIC_RULE_NONE;
        counter.measured = RELAYABLE.contains(traffic.getRule())
                ? new ProducerMeter.Topic(name.topic(), isAutomatic, topic.share) : null;
        long now = System.nanoTime();
        long bytes = counter.bytes.getAndSet(0);
        long appends = counter.appends.getAndSet(0);
        traffic.setBytes(traffic.getBytes() + bytes);
        Object registration = topic.assignments.get(name.partition());
        boolean isLatencyBound = counter.route.isLatencyBound(counter.hasProtectedAppends.getAndSet(false), now);
        if (registration != null && counter.route.expectsLeaderChange(assignment(registration), maxImbalance, now)) {
            traffic.addLeaderChangePartitions(name.partition());
        } else if (isLatencyBound && isAutomatic) {
            traffic.addLatencyBoundPartitions(name.partition());
        } else {
            traffic.setEligibleBytes(traffic.getEligibleBytes() + bytes)
                    .setEligibleBatches(traffic.getEligibleBatches() + appends);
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
