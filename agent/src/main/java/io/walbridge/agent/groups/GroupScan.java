// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.groups;

import io.walbridge.agent.broker.Broker;
import io.walbridge.agent.broker.ClientText;
import io.walbridge.agent.broker.LeaderPartition;
import io.walbridge.agent.groups.GroupCoordinator.Group;
import io.walbridge.agent.groups.GroupCoordinator.TopicOffsets;
import io.walbridge.proto.frame.v1.SnapshotCoverage;
import io.walbridge.shim.ProtoMapping;
import org.apache.kafka.common.Uuid;

import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.TreeMap;
import java.util.function.BooleanSupplier;

/**
 * One scan of the coordinator's groups. It begins with all of the broker's coordinator partitions and the selected topics, and removes each
 * one whose offsets it cannot confirm. The rest is the snapshot's coverage.
 */
final class GroupScan {
    /** The group whose offsets have the receipts of a sharded replay (ADR 29). It is no application, and can have 100 MB. */
    private static final String RECEIPTS_GROUP = "walbridge-replay";

    private final Broker broker;
    private final GroupCoordinator coordinator;
    private final Map<String, Uuid> topics;
    private final Map<Integer, LeaderPartition> partitions = new TreeMap<>();
    private final Set<Uuid> failedTopics = new HashSet<>();
    private final int offsetsPartitions;
    /** Why the scan has last removed a partition or a topic that should be covered, or null. */
    private String problem;

    /** @param topics the selected topics' ids, by their names. Each must have had its id for long enough; see {@link GroupScanner}. */
    GroupScan(Broker broker, GroupCoordinator coordinator, Map<String, Uuid> topics) {
        this.broker = broker;
        this.coordinator = coordinator;
        this.topics = topics;
        List<LeaderPartition> leaders = coordinatorPartitions(broker);
        leaders.forEach(leader -> partitions.put(leader.id().partition(), leader));
        offsetsPartitions = leaders.isEmpty() ? 0 : broker.partitionCount(leaders.get(0).id().topicId());
    }

    /** Returns the partitions of __consumer_offsets that a broker leads. */
    static List<LeaderPartition> coordinatorPartitions(Broker broker) {
        Uuid id = broker.topicId(GroupCoordinator.OFFSETS_TOPIC);
        return broker.leaderPartitions(id == null ? Set.of() : Set.of(id));
    }

    /**
     * Passes the offsets to a writer, one group at a time.
     *
     * @return the coverage, without its time. It is empty if nothing is covered, or if the scan was stopped.
     * @throws RuntimeException if the groups cannot be listed, or a part cannot be stored
     */
    Optional<SnapshotCoverage> run(SnapshotWriter writer, BooleanSupplier isStopped) throws InterruptedException {
        retainAnsweringPartitions();
        for (Group group : coordinator.listGroups()) {
            if (isStopped.getAsBoolean()) {
                return Optional.empty();
            }
            int partition = coordinator.partitionFor(group.name());
            if (partitions.containsKey(partition) && !group.name().equals(RECEIPTS_GROUP)) {
                writer.add(group, partition, ask(group, partition));
            }
        }
        retainAnsweringPartitions();
        return coverage();
    }

    /** Returns why the coverage lacks a partition that the broker still leads, or a topic that still exists. */
    Optional<String> problem() {
        return Optional.ofNullable(problem);
    }

    /** The listing omits the groups of a partition that is not loaded, so only an answer for some group shows that it is. */
    private void retainAnsweringPartitions() throws InterruptedException {
        Map<Integer, String> probes = new TreeMap<>();
        for (int i = 0; i < offsetsPartitions; i++) {
            String probe = "walbridge-" + (char) ('a' + i); // Consecutive hash codes reach every partition.
            probes.put(coordinator.partitionFor(probe), probe);
        }
        for (LeaderPartition leader : List.copyOf(partitions.values())) {
            int partition = leader.id().partition();
            // A new leader's high watermark can be below commits that the former leader has acknowledged.
            if (leader.highWatermark() < leader.epochHistory().getOrDefault(leader.leaderEpoch(), 0L)) {
                uncover(partition, "its high watermark is below the start of the leader epoch");
            } else if (!probes.containsKey(partition)) {
                uncover(partition, "the broker has started with another number of partitions");
            } else {
                ask(new Group(probes.get(partition), /* isShare= */ false), partition);
            }
        }
        partitions.values().removeIf(leader -> !leader.isStillLeader());
    }

    private List<TopicOffsets> ask(Group group, int partition) throws InterruptedException {
        List<TopicOffsets> offsets;
        try {
            offsets = coordinator.offsets(group, topics);
        } catch (RuntimeException e) {
            uncover(partition, "group " + ClientText.truncate(group.name()) + ": " + e);
            return List.of();
        }
        for (TopicOffsets topic : offsets) {
            if (topic.hasError()) {
                failedTopics.add(topic.topicId());
                problem = "group " + ClientText.truncate(group.name()) + " has an error for the topic with the id " + topic.topicId();
            }
        }
        return offsets;
    }

    private void uncover(int partition, String reason) {
        if (partitions.remove(partition).isStillLeader()) {
            problem = GroupCoordinator.OFFSETS_TOPIC + "-" + partition + ": " + reason;
        }
    }

    private Optional<SnapshotCoverage> coverage() {
        SnapshotCoverage.Builder coverage = SnapshotCoverage.newBuilder().setOffsetsPartitions(offsetsPartitions);
        partitions.forEach((partition, leader) -> coverage.putLeaderEpochs(partition, leader.leaderEpoch()));
        // Kafka removes a topic from the metadata before the coordinator drops its offsets.
        topics.forEach((name, id) -> {
            if (id.equals(broker.topicId(name)) && !failedTopics.contains(id)) {
                coverage.addTopicIds(ProtoMapping.bytes(id));
            }
        });
        return partitions.isEmpty() || coverage.getTopicIdsCount() == 0 ? Optional.empty() : Optional.of(coverage.build());
    }
}
