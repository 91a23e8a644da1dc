// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.kafka;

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
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.atomic.AtomicLong;
import java.util.function.BiFunction;

/** Measures produce traffic and follower lag on the replicated partitions that this broker leads. */
public final class LeaderTraffic {
    private final KafkaHooks hooks;
    private final KafkaHooks.ForRelay relay;
    private final Object replicaManager;
    /** Only {@link #sample} adds entries, so the produce path does one failed lookup while the relay is not in use. */
    private final Map<TopicPartition, Counter> counters = new ConcurrentHashMap<>();

    private static final class Counter {
        final AtomicLong bytes = new AtomicLong();
        final AtomicBoolean acksAll = new AtomicBoolean();
        boolean sampled;
    }

    private static final class Topic {
        final TopicTraffic.Builder traffic = TopicTraffic.newBuilder();
        final Map<Integer, TopicFollower.Builder> followers = new TreeMap<>();

        TopicTraffic build() {
            followers.values().forEach(traffic::addFollowers);
            return traffic.build();
        }
    }

    LeaderTraffic(KafkaHooks hooks, KafkaHooks.ForRelay relay, Object replicaManager) {
        this.hooks = hooks;
        this.relay = relay;
        this.replicaManager = replicaManager;
    }

    /** Counts an append. Called concurrently by request handler threads. */
    void record(Object partition, Object records, int requiredAcks) throws Throwable {
        Counter counter = counters.get((Object) hooks.topicPartition.invokeExact(partition));
        if (counter != null) {
            if (requiredAcks == -1) {
                counter.acksAll.set(true);
            }
            counter.bytes.addAndGet((int) relay.recordsSize.invokeExact(records));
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
            Map<String, Topic> topics = new TreeMap<>();
            counters.values().forEach(counter -> counter.sampled = false);
            Object partitions = (Object) hooks.leaderPartitionsIterator.invokeExact(replicaManager);
            while ((boolean) hooks.hasNext.invokeExact(partitions)) {
                samplePartition((Object) hooks.next.invokeExact(partitions), maxLag, topics);
            }
            counters.values().removeIf(counter -> !counter.sampled);

            // The id and the setting come from one image, so a recreated topic cannot inherit its predecessor's rule.
            Object image = (Object) hooks.image.invokeExact((Object) hooks.metadataCache.invokeExact(replicaManager));
            Object configs = (Object) hooks.configs.invokeExact(image);
            for (var entry : topics.entrySet()) {
                String name = entry.getKey();
                Object topic = (Object) hooks.topicByName.invokeExact((Object) hooks.topics.invokeExact(image),
                        (Object) name);
                if (topic != null) {
                    Object resource = new ConfigResource(ConfigResource.Type.TOPIC, name);
                    Map<?, ?> settings = (Map<?, ?>) (Object) hooks.resourceConfig.invokeExact(configs, resource);
                    entry.getValue().traffic.setName(name)
                            .setTotalPartitions(((Map<?, ?>) (Object) relay.topicPartitions.invokeExact(topic)).size())
                            .setRule(rules.apply(name, settings.get(TopicRules.TOPIC_KEY)))
                            .setTopicId(ProtoMapping.bytes((Uuid) (Object) relay.topicId.invokeExact(topic)));
                }
            }
            return topics.values().stream().map(Topic::build).filter(topic -> !topic.getTopicId().isEmpty()).toList();
        });
    }

    private void samplePartition(Object partition, Duration maxLag, Map<String, Topic> topics) throws Throwable {
        Object log = (Object) hooks.leaderLogIfLocal.invokeExact(partition);
        Object replicas = (Object) relay.iterator.invokeExact((Object) hooks.remoteReplicas.invokeExact(partition));
        if (!(boolean) hooks.isDefined.invokeExact(log) || !(boolean) hooks.hasNext.invokeExact(replicas)) {
            return;
        }
        TopicPartition name = (TopicPartition) (Object) hooks.topicPartition.invokeExact(partition);
        Topic topic = topics.computeIfAbsent(name.topic(), any -> new Topic());
        Counter counter = counters.computeIfAbsent(name, any -> new Counter());
        counter.sampled = true;
        topic.traffic.setPartitions(topic.traffic.getPartitions() + 1);
        topic.traffic.setBytes(topic.traffic.getBytes() + counter.bytes.getAndSet(0));
        topic.traffic.setAcksAll(counter.acksAll.getAndSet(false) || topic.traffic.getAcksAll());

        long logEnd = (long) hooks.logEndOffset.invokeExact((Object) hooks.get.invokeExact(log));
        long now = System.currentTimeMillis();
        while ((boolean) hooks.hasNext.invokeExact(replicas)) {
            Object replica = (Object) hooks.next.invokeExact(replicas);
            var follower = topic.followers.computeIfAbsent((int) relay.replicaId.invokeExact(replica),
                    id -> TopicFollower.newBuilder().setBrokerId(id));
            follower.setPartitions(follower.getPartitions() + 1);
            Object state = (Object) relay.replicaState.invokeExact(replica);
            long lagMs = (long) relay.replicaLogEnd.invokeExact(state) >= logEnd ? 0
                    : now - (long) relay.lastCaughtUpMs.invokeExact(state);
            if (lagMs > maxLag.toMillis()) {
                follower.addLaggingPartitions(name.partition());
            }
        }
    }
}
