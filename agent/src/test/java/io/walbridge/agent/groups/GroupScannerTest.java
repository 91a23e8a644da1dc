// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.groups;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import com.google.protobuf.InvalidProtocolBufferException;
import io.walbridge.agent.broker.FakeBroker;
import io.walbridge.agent.broker.FakeBroker.FakePartition;
import io.walbridge.agent.groups.GroupCoordinator.Group;
import io.walbridge.agent.groups.GroupCoordinator.Offset;
import io.walbridge.agent.worker.LogThrottle;
import io.walbridge.proto.frame.v1.GroupSnapshotPart;
import io.walbridge.proto.frame.v1.SnapshotCoverage;
import io.walbridge.proto.frame.v1.SnapshotGroup;
import io.walbridge.proto.v1.StoreGroupsRequest;
import io.walbridge.shim.ProtoMapping;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.Uuid;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;

import java.time.Duration;
import java.util.ArrayList;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.function.Consumer;
import java.util.function.Predicate;
import java.util.stream.IntStream;

class GroupScannerTest {
    private static final Group BILLING = new Group("billing", false);

    private final FakeBroker broker = new FakeBroker();
    private final FakePartition first = broker.create(GroupCoordinator.OFFSETS_TOPIC, 0);
    private final FakePartition second = broker.addPartition(first);
    private final Uuid orders = broker.create("orders", 0).id().topicId();
    private final FakeCoordinator coordinator = new FakeCoordinator();
    private Predicate<String> isSelected = topic -> !topic.startsWith("__") && !topic.equals("other");
    private final List<StoreGroupsRequest> stored = new ArrayList<>();
    private Consumer<StoreGroupsRequest> store = stored::add;
    private long nanos;
    private final GroupScanner scanner =
            new GroupScanner(broker, coordinator, () -> isSelected, part -> store.accept(part), new LogThrottle(Duration.ZERO), () -> nanos);

    /** Its groups have offsets for the topic orders. "billing" belongs to partition 1, and "jobs" to partition 0. */
    private static final class FakeCoordinator implements GroupCoordinator {
        final Map<Group, List<Offset>> groups = new LinkedHashMap<>();
        Consumer<Group> beforeAnswer = group -> {};
        boolean hasTopicError;
        int listings;

        @Override
        public int partitionFor(String group) {
            return Math.floorMod(group.hashCode(), 2);
        }

        @Override
        public List<Group> listGroups() {
            listings++;
            return List.copyOf(groups.keySet());
        }

        @Override
        public List<TopicOffsets> offsets(Group group, Map<String, Uuid> topics) {
            beforeAnswer.accept(group);
            boolean hasOffsets = groups.containsKey(group) && topics.containsKey("orders");
            return hasOffsets ? List.of(new TopicOffsets(topics.get("orders"), groups.get(group), hasTopicError)) : List.of();
        }
    }

    @BeforeEach
    void lead() {
        first.lead(3);
        second.lead(5);
        commit(4);
    }

    private void commit(long offset) {
        coordinator.groups.put(BILLING, List.of(new Offset(0, offset, 2, "note")));
    }

    private void run(int seconds) throws InterruptedException {
        for (int i = 0; i < seconds; i++) {
            nanos += Duration.ofSeconds(1).toNanos();
            scanner.poll();
        }
    }

    private GroupSnapshotPart lastPart() throws InvalidProtocolBufferException {
        return GroupSnapshotPart.parseFrom(stored.get(stored.size() - 1).getContent());
    }

    private void failPartitionOfBilling() {
        coordinator.beforeAnswer = group -> {
            if (coordinator.partitionFor(group.name()) == 1) {
                throw new KafkaException("NOT_COORDINATOR");
            }
        };
    }

    @Test
    void storesTheOffsetsWithTheirCoverage() throws Exception {
        broker.create("other", 0);
        coordinator.groups.put(new Group("jobs", true), List.of(new Offset(0, -7, -1, "")));
        coordinator.groups.put(new Group("idle", false), List.of());
        coordinator.groups.put(new Group("walbridge-replay", false), List.of(new Offset(0, 9, -1, "{}")));
        run(2);
        SnapshotCoverage coverage = lastPart().getCoverage();
        assertEquals(Map.of(0, 3, 1, 5), coverage.getLeaderEpochsMap());
        assertEquals(List.of(ProtoMapping.bytes(orders)), coverage.getTopicIdsList());
        assertEquals(2, coverage.getOffsetsPartitions());
        assertTrue(coverage.getEndedAtMs() >= stored.get(0).getStartedAtMs());
        assertEquals(List.of("billing 1 false [4] [2] [note]", "jobs 0 true [-1] [-1] []"), lastPart().getGroupsList().stream()
                .map(group -> group.getName() + " " + group.getCoordinatorPartition() + " " + group.getShare() + " "
                        + group.getTopics(0).getOffsetsList() + " " + group.getTopics(0).getLeaderEpochsList() + " "
                        + group.getTopics(0).getMetadataList())
                .toList());
    }

    @Test
    void asksNothingWithoutASelectedTopic() throws Exception {
        isSelected = "absent"::equals;
        coordinator.beforeAnswer = group -> coordinator.listings++;
        run(120);
        assertEquals(0, coordinator.listings);
        isSelected = "orders"::equals;
        run(2);
        assertEquals(1, stored.size());
    }

    @Test
    void aReplacedBrokerAsksNothing() throws Exception {
        broker.replaced = true;
        run(30);
        assertEquals(0, coordinator.listings);
    }

    @Test
    void aPartitionThatHasFailedToLoadIsNotCovered() throws Exception {
        coordinator.groups.clear(); // Kafka omits its groups, without an error.
        failPartitionOfBilling();
        run(2);
        assertEquals(Map.of(0, 3), lastPart().getCoverage().getLeaderEpochsMap());
    }

    @Test
    void aPartitionThatFailsDuringTheScanIsNotCovered() throws Exception {
        coordinator.beforeAnswer = group -> {
            if (group.equals(BILLING)) {
                failPartitionOfBilling();
            }
        };
        run(2);
        assertEquals(Map.of(0, 3), lastPart().getCoverage().getLeaderEpochsMap());
    }

    @Test
    void aGroupsErrorUncoversItsPartition() throws Exception {
        coordinator.beforeAnswer = group -> {
            if (group.equals(BILLING)) {
                throw new KafkaException("no response");
            }
        };
        run(2);
        assertEquals(Map.of(0, 3), lastPart().getCoverage().getLeaderEpochsMap());
    }

    @Test
    void aPartitionIsCoveredInOneLeaderEpoch() throws Exception {
        coordinator.beforeAnswer = group -> {
            if (group.equals(BILLING) && stored.isEmpty()) {
                second.lead(7);
            }
        };
        run(2);
        assertEquals(Map.of(0, 3), lastPart().getCoverage().getLeaderEpochsMap());
        run(2);
        assertEquals(Map.of(0, 3, 1, 7), lastPart().getCoverage().getLeaderEpochsMap());
    }

    @Test
    void aNewLeaderWaitsForItsHighWatermark() throws Exception {
        second.holdsHighWatermark = true;
        second.appendText("a commit that the former leader has acknowledged");
        second.lead(6);
        run(2);
        assertEquals(Map.of(0, 3), lastPart().getCoverage().getLeaderEpochsMap());
        second.acknowledge(1);
        run(10);
        assertEquals(Map.of(0, 3, 1, 6), lastPart().getCoverage().getLeaderEpochsMap());
    }

    @Test
    void aTopicsErrorUncoversOnlyThatTopic() throws Exception {
        Uuid payments = broker.create("payments", 0).id().topicId();
        coordinator.hasTopicError = true;
        run(2);
        assertEquals(List.of(ProtoMapping.bytes(payments)), lastPart().getCoverage().getTopicIdsList());
        assertEquals(2, lastPart().getCoverage().getLeaderEpochsCount());
    }

    @Test
    void aRecreatedTopicIsCoveredOnlyAfterASecond() throws Exception {
        run(1);
        broker.deletedTopics.add(orders);
        FakePartition recreated = broker.create("orders", 0);
        recreated.lead(0);
        run(1);
        assertEquals(1, coordinator.listings);
        assertEquals(List.of(), stored, "neither id has lasted");
        run(2);
        assertEquals(List.of(ProtoMapping.bytes(recreated.id().topicId())), lastPart().getCoverage().getTopicIdsList());
    }

    @Test
    void storesAChangeWithinTenSecondsAndOtherwiseOnceAMinute() throws Exception {
        run(2 + 120);
        assertEquals(13, coordinator.listings);
        assertEquals(3, stored.size());
        commit(5);
        run(10);
        assertEquals(List.of(5L), lastPart().getGroups(0).getTopics(0).getOffsetsList());
    }

    /** The failed write may have stored the offset 5. */
    @Test
    void storesTheNextSnapshotAfterAFailure() throws Exception {
        run(2);
        commit(5);
        store = part -> {
            throw new IllegalStateException("the outcome is unknown");
        };
        run(10);
        commit(4);
        store = stored::add;
        run(10);
        assertEquals(2, stored.size());
    }

    @Test
    void pausesForThirtyTimesTheDurationOfAScan() throws Exception {
        coordinator.beforeAnswer = group -> nanos += group.equals(BILLING) ? Duration.ofSeconds(1).toNanos() : 0;
        run(2 + 10 + 29);
        assertEquals(2, coordinator.listings, "one slow scan does not count");
        run(1);
        assertEquals(3, coordinator.listings);
        coordinator.beforeAnswer = group -> nanos += Duration.ofSeconds(4).toNanos();
        run(30 + 30 + 60);
        assertEquals(6, coordinator.listings, "the pause is at most a minute");
    }

    @Test
    void aGroupMayBeLargerThanAPart() throws Exception {
        String metadata = "x".repeat(4_000);
        coordinator.groups.put(BILLING, IntStream.range(0, 10_000).mapToObj(partition -> new Offset(partition, 1, 0, metadata)).toList());
        run(2);
        List<Integer> partitions = new ArrayList<>();
        for (int i = 0; i < stored.size(); i++) {
            assertEquals(i, stored.get(i).getPart());
            assertTrue(stored.get(i).getSerializedSize() <= 4 << 20);
            GroupSnapshotPart part = GroupSnapshotPart.parseFrom(stored.get(i).getContent());
            assertEquals(i == stored.size() - 1, part.hasCoverage());
            for (SnapshotGroup group : part.getGroupsList()) {
                partitions.addAll(group.getTopics(0).getPartitionsList());
                assertTrue(group.getTopics(0).getMetadataList().stream().allMatch(metadata::equals));
            }
        }
        assertEquals(IntStream.range(0, 10_000).boxed().toList(), partitions);
        run(10);
        assertTrue(lastPart().hasCoverage(), "an unchanged snapshot gets its last part too");
    }

    @Test
    void aStoppedScanCoversNothing() throws Exception {
        scanner.stop();
        run(2);
        assertEquals(List.of(), stored);
    }
}
