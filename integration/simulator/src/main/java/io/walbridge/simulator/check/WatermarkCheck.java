// SPDX-License-Identifier: Apache-2.0
package io.walbridge.simulator.check;

import io.walbridge.simulator.cluster.Cluster;
import io.walbridge.simulator.cluster.KafkaNode;
import io.walbridge.simulator.cluster.LocalReplica;
import io.walbridge.simulator.observe.Invariant;
import io.walbridge.simulator.observe.Violations;
import io.walbridge.simulator.wire.Traffic;
import org.apache.kafka.common.TopicPartition;

import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;

/**
 * Checks the high watermarks at every Fetch response. The final logs would rarely reveal a premature high watermark, because an
 * uncommitted record nearly always commits later.
 *
 * <p>The <em>committed offset</em> of a partition is the highest high watermark that any of its leaders has had. It does not fall after
 * an unclean election or a re-creation of the topic, so the check is blind until the new log has passed it.
 */
public final class WatermarkCheck implements Traffic.ResponseObserver {
    private final Cluster cluster;
    private final Violations violations;
    private final Map<TopicPartition, Long> committed = new HashMap<>();
    /** The leaders at the previous response. A leader can raise its high watermark, and lose the partition before the next response. */
    private final Map<TopicPartition, List<LocalReplica>> previousLeaders = new HashMap<>();

    public WatermarkCheck(Cluster cluster, Violations violations) {
        this.cluster = cluster;
        this.violations = violations;
    }

    @Override
    public void onFetchResponse(int broker, Map<TopicPartition, Long> highWatermarks) {
        for (TopicPartition partition : cluster.topics().partitions()) {
            sampleLeaders(partition);
            checkFollowers(partition);
        }
        highWatermarks.forEach((partition, highWatermark) -> check(broker, "sent", partition, highWatermark));
    }

    /** A leader without followers can commit records, and lose its partition, between two Fetch responses. */
    @Override
    public void onProduceResponse() {
        cluster.topics().partitions().forEach(this::sampleLeaders);
    }

    /** After a restart, such a leader can also commit its log's end, and lose the partition before any client has connected. */
    @Override
    public void onControllerResponse() {
        cluster.topics().partitions().forEach(this::sampleLeaders);
    }

    private void sampleLeaders(TopicPartition partition) {
        List<LocalReplica> leaders = new ArrayList<>();
        for (KafkaNode broker : cluster.brokers()) {
            broker.replicaOf(partition).filter(LocalReplica::isLeader).ifPresent(leaders::add);
        }
        raiseCommittedOffset(partition, previousLeaders.getOrDefault(partition, List.of()));
        raiseCommittedOffset(partition, leaders);
        previousLeaders.put(partition, leaders);
    }

    private void checkFollowers(TopicPartition partition) {
        for (KafkaNode broker : cluster.brokers()) {
            broker.replicaOf(partition)
                    .filter(replica -> !replica.isLeader())
                    .ifPresent(follower -> check(broker.id(), "has", partition, follower.highWatermark()));
        }
    }

    private void raiseCommittedOffset(TopicPartition partition, List<LocalReplica> leaders) {
        for (LocalReplica leader : leaders) {
            committed.merge(partition, leader.highWatermark(), Math::max);
        }
    }

    private void check(int broker, String verb, TopicPartition partition, long highWatermark) {
        long committedOffset = committed.getOrDefault(partition, 0L);
        if (highWatermark > committedOffset) {
            violations.addNow(Invariant.WATERMARK, "broker " + broker + " " + verb + " the high watermark " + highWatermark + " for "
                    + partition + ", but the committed offset is " + committedOffset);
        }
    }
}
