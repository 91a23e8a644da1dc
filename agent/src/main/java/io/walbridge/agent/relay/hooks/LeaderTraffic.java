// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.relay.hooks;

import io.walbridge.agent.broker.BrokerEvents;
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
import java.util.ArrayList;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.TreeMap;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.atomic.AtomicLong;
import java.util.function.Consumer;

/**
 * Describes the replicated partitions that this broker leads, as the input of the routing decision: each topic's rule and produce
 * traffic, its followers and their lag, and the expected leader changes.
 *
 * <p>Appending threads call {@link #recordAppend}. Only the router's thread calls the other methods.
 */
public final class LeaderTraffic {
    /** How often the quiet topics are sampled too. A follower can fall behind without an append, if it truncates its log. */
    private static final Duration LIST_INTERVAL = Duration.ofSeconds(10);

    private final LogHooks hooks;
    private final RelayHooks relay;
    private final Object replicaManager;
    private final Consumer<TopicPartition> onTransactionMarker;
    /** The partitions that the latest sample has found. Only {@link #sample} adds entries. */
    private final Map<TopicPartition, PartitionState> partitions = new ConcurrentHashMap<>();
    /** The topics of those partitions, by name. */
    private List<Topic> topics = List.of();
    /** What {@link #topics} was computed from, or null. */
    private Origin origin;
    private long listedAtNanos;

    /** The number of applied metadata deltas, Kafka's TopicsImage and ConfigurationsImage, and the rules. */
    private record Origin(long deltas, Object topicsImage, Object configsImage, Rules rules) {
        boolean isSame(Origin other) {
            return other != null && deltas == other.deltas && topicsImage == other.topicsImage && configsImage == other.configsImage
                    && rules == other.rules;
        }
    }

    /** Decides whether the operator has selected a topic. Its results never change. */
    public interface Rules {
        /** @param setting the topic's value of {@link TopicRules#TOPIC_KEY}, or null */
        TopicRule resolve(String topic, Object setting);
    }

    /** What is kept about one partition from one sample to the next. */
    private static final class PartitionState {
        /** The bytes that have been appended since the previous sample. */
        final AtomicLong bytes = new AtomicLong();
        final AtomicLong appends = new AtomicLong();
        volatile Topic topic;
    }

    /** @param kafkaPartition a kafka.cluster.Partition */
    private record LedPartition(Object kafkaPartition, int id, PartitionState state, boolean expectsLeaderChange) {}

    /** The partitions of one topic that this broker leads. */
    private static final class Topic {
        /** The fields that only the metadata and the rules change. */
        final TopicTraffic description;
        /** Kafka's PartitionRegistrations, by partition. */
        final Map<?, ?> registrations;
        final List<LedPartition> partitions = new ArrayList<>();
        /** The latest sample if it has found no append and no follower that is behind, and otherwise null. */
        TopicTraffic quietSample;
        /** Whether a partition has had an append since that sample began. */
        volatile boolean hasAppends;

        Topic(TopicTraffic description, Map<?, ?> registrations) {
            this.description = description;
            this.registrations = registrations;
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
        Topic topic = state.topic;
        if (topic != null && !topic.hasAppends) {
            topic.hasAppends = true;
        }
        if (isFromCoordinator) {
            onTransactionMarker.accept(name);
        }
    }

    /** Stops counting until the next {@link #sample}. */
    public void stop() {
        partitions.clear();
        topics = List.of();
        origin = null;
    }

    /**
     * Returns the traffic since the previous call, ordered by topic name. A quiet topic is read from Kafka only after a change.
     *
     * @param maxLag a follower is lagging if it fails Kafka's ISR check with this value of replica.lag.time.max.ms
     */
    public List<TopicTraffic> sample(Rules rules, Duration maxLag) {
        return HookCallException.call(() -> {
            listIfChanged(rules);
            List<TopicTraffic> samples = new ArrayList<>(topics.size());
            for (Topic topic : topics) {
                samples.add(topic.quietSample != null && !topic.hasAppends ? topic.quietSample : sampleTopic(topic, maxLag));
            }
            return samples;
        });
    }

    private void listIfChanged(Rules rules) throws Throwable {
        long deltas = BrokerEvents.deltasApplied();
        // A topic's id and setting come from one metadata image, so a recreated topic cannot inherit its predecessor's rule.
        Object metadataCache = (Object) hooks.metadataCache.invokeExact(replicaManager);
        Object image = (Object) hooks.image.invokeExact(metadataCache);
        Origin current = new Origin(deltas, (Object) hooks.topics.invokeExact(image), (Object) hooks.configs.invokeExact(image), rules);
        long nowNanos = System.nanoTime();
        if (!current.isSame(origin) || nowNanos - listedAtNanos >= LIST_INTERVAL.toNanos()) {
            topics = listTopics(current);
            origin = current;
            listedAtNanos = nowNanos;
        }
    }

    private List<Topic> listTopics(Origin source) throws Throwable {
        Map<String, Topic> byName = new TreeMap<>();
        Set<TopicPartition> found = new HashSet<>();
        Object leaderPartitions = (Object) hooks.leaderPartitionsIterator.invokeExact(replicaManager);
        while ((boolean) hooks.hasNext.invokeExact(leaderPartitions)) {
            Object partition = (Object) hooks.next.invokeExact(leaderPartitions);
            Object followers = (Object) hooks.remoteReplicas.invokeExact(partition);
            if ((boolean) hooks.isEmpty.invokeExact(followers)) {
                continue;
            }
            TopicPartition name = (TopicPartition) (Object) hooks.topicPartition.invokeExact(partition);
            Topic topic = byName.computeIfAbsent(name.topic(), key -> HookCallException.call(() -> newTopic(source, key)));
            if (topic != null) {
                Object registration = topic.registrations.get(name.partition());
                boolean expectsLeaderChange = registration != null && assignmentOf(registration).expectsLeaderChange();
                PartitionState state = partitions.computeIfAbsent(name, key -> new PartitionState());
                state.topic = topic;
                topic.partitions.add(new LedPartition(partition, name.partition(), state, expectsLeaderChange));
                found.add(name);
            }
        }
        partitions.keySet().retainAll(found);
        return List.copyOf(byName.values());
    }

    /** Returns null if the topic has been deleted. */
    private Topic newTopic(Origin source, String name) throws Throwable {
        Object topicImage = (Object) hooks.topicByName.invokeExact(source.topicsImage, (Object) name);
        if (topicImage == null) {
            return null;
        }
        Uuid topicId = (Uuid) (Object) hooks.idOfTopic.invokeExact(topicImage);
        Object resource = new ConfigResource(ConfigResource.Type.TOPIC, name);
        Map<?, ?> settings = (Map<?, ?>) (Object) hooks.resourceConfig.invokeExact(source.configsImage, resource);
        TopicTraffic description = TopicTraffic.newBuilder()
                .setName(name)
                .setTopicId(ProtoMapping.bytes(topicId))
                .setRule(source.rules.resolve(name, settings.get(TopicRules.TOPIC_KEY)))
                .build();
        return new Topic(description, (Map<?, ?>) (Object) hooks.partitions.invokeExact(topicImage));
    }

    private TopicTraffic sampleTopic(Topic topic, Duration maxLag) throws Throwable {
        TopicTraffic.Builder traffic = topic.description.toBuilder();
        Map<Integer, TopicFollower.Builder> followers = new TreeMap<>();
        boolean isQuiet = true;
        topic.quietSample = null;
        topic.hasAppends = false;
        for (LedPartition partition : topic.partitions) {
            isQuiet &= moveAppends(partition, traffic) == 0;
            isQuiet &= sampleFollowers(partition, followers, maxLag);
        }
        followers.values().forEach(traffic::addFollowers);
        TopicTraffic sample = traffic.build();
        topic.quietSample = isQuiet && sample.getBytes() == 0 ? sample : null;
        return sample;
    }

    /**
     * Moves a partition's counts to its topic, and returns the number of its appends. They are eligible for the relay unless the
     * partition's leader is about to change.
     */
    private static long moveAppends(LedPartition partition, TopicTraffic.Builder traffic) {
        long appends = partition.state.appends.getAndSet(0);
        long bytes = partition.state.bytes.getAndSet(0);
        traffic.setPartitions(traffic.getPartitions() + 1);
        traffic.setBytes(traffic.getBytes() + bytes);
        if (partition.expectsLeaderChange) {
            traffic.addLeaderChangePartitions(partition.id);
        } else {
            traffic.setEligibleBytes(traffic.getEligibleBytes() + bytes);
            traffic.setEligibleBatches(traffic.getEligibleBatches() + appends);
        }
        return appends;
    }

    private Assignment assignmentOf(Object registration) throws Throwable {
        int leader = (int) hooks.assignedLeader.invokeExact(registration);
        int[] replicas = (int[]) (Object) hooks.replicas.invokeExact(registration);
        int[] isr = (int[]) (Object) relay.assignedIsr.invokeExact(registration);
        int[] removing = (int[]) (Object) relay.removingReplicas.invokeExact(registration);
        return new Assignment(leader, replicas, isr, removing);
    }

    /**
     * Adds the followers of one partition to those of its topic, and notes the followers that are lagging, as Kafka's ISR check would.
     *
     * @return whether all followers have the whole log
     */
    private boolean sampleFollowers(LedPartition partition, Map<Integer, TopicFollower.Builder> followers, Duration maxLag) throws Throwable {
        Object optionalLog = (Object) hooks.leaderLogIfLocal.invokeExact(partition.kafkaPartition);
        if (!(boolean) hooks.isDefined.invokeExact(optionalLog)) {
            return false; // The leader is changing.
        }
        long logEndOffset = (long) hooks.logEndOffset.invokeExact((Object) hooks.get.invokeExact(optionalLog));
        long nowMs = System.currentTimeMillis();
        boolean areCaughtUp = true;
        Object iterator = (Object) relay.iterator.invokeExact((Object) hooks.remoteReplicas.invokeExact(partition.kafkaPartition));
        while ((boolean) hooks.hasNext.invokeExact(iterator)) {
            Object replica = (Object) hooks.next.invokeExact(iterator);
            int brokerId = (int) relay.replicaId.invokeExact(replica);
            TopicFollower.Builder follower = followers.computeIfAbsent(brokerId, id -> TopicFollower.newBuilder().setBrokerId(id));
            follower.setPartitions(follower.getPartitions() + 1);
            Object state = (Object) relay.replicaState.invokeExact(replica);
            if ((long) relay.replicaLogEnd.invokeExact(state) < logEndOffset) {
                areCaughtUp = false;
                if (nowMs - (long) relay.lastCaughtUpMs.invokeExact(state) > maxLag.toMillis()) {
                    follower.addLaggingPartitions(partition.id);
                }
            }
        }
        return areCaughtUp;
    }
}
