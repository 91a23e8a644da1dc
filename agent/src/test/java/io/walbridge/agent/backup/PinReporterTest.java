// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.backup;

import static java.util.concurrent.TimeUnit.SECONDS;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.walbridge.agent.broker.FakeBroker.FakePartition;
import io.walbridge.agent.groups.GroupCoordinator;
import io.walbridge.agent.upload.StorageConfig;
import io.walbridge.proto.frame.v1.EpochStart;
import io.walbridge.proto.frame.v1.Pin;
import io.walbridge.proto.frame.v1.TopicSettings;
import io.walbridge.proto.v1.AgentReport;
import io.walbridge.proto.v1.RetentionPins;
import io.walbridge.shim.ProtoMapping;
import org.junit.jupiter.api.Test;

import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.regex.Pattern;
import java.util.stream.IntStream;

/** A restore learns from the pins whether a log is complete. */
class PinReporterTest extends UploadTest {
    static final PinReporter.Backup ALL_TOPICS = new PinReporter.Backup(topic -> true, topic -> false, Map.of());

    @Test
    void theFirstPartitionOfASelectedTopicHasItsSettings() {
        broker.overrides.put("t", Map.of("retention.ms", "5", "leader.replication.throttled.replicas", "*", "long", "x".repeat(65)));
        broker.topicDefaults.putAll(Map.of("cleanup.policy", "delete", "retention.ms", "7", "retention.bytes", "-1", "segment.ms", "9"));
        broker.create("t", 0).lead(1);
        broker.create("t", 1).lead(1);
        broker.create("other", 0).lead(1);
        broker.create(GroupCoordinator.OFFSETS_TOPIC, 49);
        start();
        TopicSettings expected = TopicSettings.newBuilder().setReplicationFactor(3).putOverrides("retention.ms", "5").addOmittedKeys("long")
                .putDefaults("cleanup.policy", "delete").putDefaults("retention.bytes", "-1")
                .setOffsetsPartitions(50).build();
        assertEquals(expected, pins().get(0).getSettings());
        assertEquals(1, pins().stream().filter(Pin::hasSettings).count());
    }

    @Test
    void everyReportHasTheBrokersCurrentDefaults() {
        broker.topicDefaults.putAll(Map.of("min.insync.replicas", "2", "internal.segment.bytes", "1"));
        broker.create("t", 0).lead(1);
        PinReporter reporter = new PinReporter();
        assertEquals(Map.of("min.insync.replicas", "2"), reporter.report(broker, ALL_TOPICS, 0).orElseThrow().getTopicDefaultsMap());
        reporter.acknowledge();

        broker.topicDefaults.put("min.insync.replicas", "3");
        AgentReport.Builder next = AgentReport.newBuilder();
        reporter.addTo(next, broker, ALL_TOPICS, 1);
        assertEquals(Map.of("min.insync.replicas", "3"), next.getChangedPins().getTopicDefaultsMap());
    }

    @Test
    void aReportNamesTheSelectedTopicsThatOtherBrokersLead() {
        broker.create("t", 2);
        broker.create("other", 0);
        PinReporter.Backup onlyT = new PinReporter.Backup("t"::equals, topic -> false, Map.of());
        Pin expected = Pin.newBuilder().setTopicId(ProtoMapping.bytes(broker.topicId("t"))).setTopic("t").setPartitionCount(3).build();
        PinReporter reporter = new PinReporter();
        assertEquals(List.of(expected), reporter.report(broker, onlyT, 0).orElseThrow().getSelectedTopicsList());
        assertEquals(List.of(), reporter.report(broker, PinReporter.Backup.DISABLED, 1).orElseThrow().getSelectedTopicsList());
    }

    @Test
    void theNewestSelectedTopicsFitIntoTheLimit() {
        SelectedTopics topics = new SelectedTopics(2);
        List<String> names = List.of();
        for (String name : List.of("d", "a", "c", "b")) {
            broker.create(name, 0);
            names = topics.read(broker, topic -> true).stream().map(Pin::getTopic).toList();
        }
        assertEquals(List.of("c", "b"), names);
    }

    @Test
    void largeSettingsDisplaceNeitherThePinsNorSmallerSettings() {
        Map<String, String> large = new HashMap<>();
        IntStream.range(0, 40).forEach(i -> large.put("a.long.name.of.a.setting." + i, "0".repeat(64)));
        for (int i = 0; i < 1_500; i++) {
            broker.overrides.put("tenant-" + i, large);
            broker.create("tenant-" + i, 0).lead(1);
        }
        broker.create("small", 0).lead(1);
        RetentionPins report = new PinReporter().report(broker, ALL_TOPICS, 0).orElseThrow();
        assertEquals(1_501, report.getPartitionsCount());
        assertTrue(report.getSerializedSize() < 9 << 19);
        assertTrue(report.getPartitions(1_500).hasSettings());
    }

    @Test
    void onlySelectedAndEligibleTopicsAreBackedUp() {
        FakePartition compacted = broker.create("t-compacted", 0);
        compacted.compact();
        compacted.lead(1);
        broker.create("t", 0).lead(1);
        broker.create("other", 0).lead(1);
        start();
        assertEquals(List.of("t"), backedUpTopics());
        assertEquals(List.of("t-compacted", "t"), pins().stream().filter(Pin::getSelected).map(Pin::getTopic).toList());
        manager.select(new TopicSelection(List.of(Pattern.compile("other"))));
        assertEquals(List.of("other"), backedUpTopics());
    }

    @Test
    void aTieredLogHasItsLeaderEpochs() {
        FakePartition partition = lead(1).get(0);
        append(partition, random, 5);
        partition.lead(3);
        append(partition, random, 5);
        start();
        assertEquals(List.of(), pins().get(0).getLineageList());
        partition.tier(partition.end());
        assertEquals(List.of(1, 3), pins().get(0).getLineageList().stream().map(EpochStart::getEpoch).toList());
        assertEquals(partition.end(), pins().get(0).getHighWatermark());
    }

    @Test
    void tieredRecordsAreUploadedAndStayRequired() {
        FakePartition partition = lead(1).get(0);
        append(partition, random, 5);
        long tierEnd = partition.end();
        partition.tier(tierEnd);
        append(partition, random, 5);
        start();
        awaitUploaded(partition);
        assertLogUploaded(partition);
        assertEquals(0, pins().get(0).getFirstRequiredOffset());
        assertEquals(tierEnd, pins().get(0).getRestoreStartOffset());
    }

    @Test
    void recordsThatHaveLeftTheDiskAreNotExcused() {
        FakePartition partition = lead(1).get(0);
        append(partition, random, 5);
        long tierEnd = partition.end();
        partition.tier(tierEnd);
        partition.deleteTieredLocally();
        append(partition, random, 5);
        start();
        awaitUploaded(partition);
        assertEquals(tierEnd, pins().get(0).getUploaded().getLocalLogStartOffset());
        assertTrue(pins().get(0).hasWholeFromOffset());
        assertEquals(0, pins().get(0).getWholeFromOffset());
    }

    @Test
    void aRestoreStartsWithTheAbortedTransactionThatSpansTheTierEnd() {
        FakePartition partition = lead(1).get(0);
        append(partition, random, 10);
        partition.tier(8);
        partition.startOfAbortedTransactions = offset -> {
            throw new IllegalStateException("the index is unreadable");
        };
        start();
        assertEquals(0, pins().get(0).getRestoreStartOffset());
        partition.startOfAbortedTransactions = offset -> offset - 4;
        assertEquals(4, pins().get(0).getRestoreStartOffset());
        partition.deleteRecords(5);
        assertEquals(5, pins().get(0).getRestoreStartOffset());
        partition.tier(10);
        assertEquals(6, pins().get(0).getRestoreStartOffset());
    }

    @Test
    void everyPinHasItsLastEpochs() {
        FakePartition partition = lead(1).get(0);
        for (int epoch = 2; epoch <= 9; epoch++) {
            append(partition, random, 1);
            partition.lead(epoch);
        }
        start();
        assertEquals(List.of(6, 7, 8, 9), pins().get(0).getRecentEpochsList().stream().map(EpochStart::getEpoch).toList());
        assertEquals(partition.end(), pins().get(0).getRecentEpochs(3).getStartOffset());
    }

    @Test
    void aReplacedBrokerReportsNoPins() {
        start();
        assertTrue(manager.pins().isPresent());
        broker.replaced = true;
        assertEquals(Optional.empty(), manager.pins());
    }

    @Test
    void aPinHasTheEpochOfTheLastCommittedRecord() {
        FakePartition partition = lead(1).get(0);
        append(partition, random, 2);
        partition.lead(3);
        start();
        assertEquals(1, pins().get(0).getCommittedEpoch());
        append(partition, random, 1);
        assertEquals(3, pins().get(0).getCommittedEpoch());
    }

    @Test
    void aReportHasItsTimeAndThePartitionCounts() {
        FakePartition partition = broker.create("t", 2);
        partition.lead(1);
        start();
        long beforeMs = System.currentTimeMillis();
        assertTrue(manager.pins().orElseThrow().getReportedAtMs() >= beforeMs);
        assertEquals(3, pins().get(0).getPartitionCount());
    }

    @Test
    void theLastPinOfADeletedTopicIsReportedForAMinute() {
        FakePartition partition = lead(1).get(0);
        PinReporter reporter = new PinReporter();
        reporter.markUploaded(broker, broker.leaderPartitions().iterator().next(), false);
        append(partition, random, 5);
        List<Pin> last = reporter.report(broker, ALL_TOPICS, 0).orElseThrow().getPartitionsList();
        assertEquals(partition.end(), last.get(0).getHighWatermark());

        broker.deletedTopics.add(partition.id().topicId());
        assertEquals(last, reporter.report(broker, ALL_TOPICS, 0).orElseThrow().getPartitionsList());
        assertEquals(last, reporter.report(broker, ALL_TOPICS, SECONDS.toNanos(59)).orElseThrow().getPartitionsList());
        assertEquals(List.of(), reporter.report(broker, ALL_TOPICS, SECONDS.toNanos(61)).orElseThrow().getPartitionsList());
    }

    @Test
    void reportsATopicThatLivedBetweenTwoReports() {
        start();
        assertEquals(List.of(), pins());
        FakePartition partition = lead(1).get(0);
        append(partition, random, 5);
        awaitUploaded(partition);
        broker.deletedTopics.add(partition.id().topicId());
        assertEquals(List.of(ProtoMapping.bytes(partition.id().topicId())), manager.pins().orElseThrow().getDeletedTopicIdsList());
        assertEquals(List.of(1), pins().stream().map(Pin::getPartitionCount).toList());
    }

    /** Only a report forgets a deleted topic, and nothing is reported to a third-party storage manager. */
    @Test
    void remembersNoDeletedTopicWithoutADaemon() {
        config.put(StorageConfig.CLASS_NAME, CountingStorage.class.getName());
        FakePartition partition = uploaded(5);
        broker.deletedTopics.add(partition.id().topicId());
        assertEquals(List.of(), manager.pins().orElseThrow().getDeletedTopicIdsList());
        assertEquals(List.of(), pins());
    }

    @Test
    void reportsOnlyTheChangedPinsOnceTheDaemonHasTheOthers() {
        List<FakePartition> partitions = lead(3);
        partitions.forEach(partition -> append(partition, random, 5));
        PinReporter reporter = new PinReporter();
        assertEquals(3, next(reporter, ALL_TOPICS).getRetentionPins().getPartitionsCount());
        AgentReport quiet = next(reporter, ALL_TOPICS);
        assertFalse(quiet.hasRetentionPins());
        assertEquals(List.of(1), quiet.getChangedPins().getLiveBrokersList());
        assertEquals(0, quiet.getChangedPins().getPartitionsCount());

        partitions.get(0).deleteRecords(2);
        append(partitions.get(2), random, 1);
        List<Pin> changed = next(reporter, ALL_TOPICS).getChangedPins().getPartitionsList();
        assertEquals(List.of(0, 2), changed.stream().map(Pin::getPartition).toList());
        assertEquals(2, changed.get(0).getFirstRequiredOffset());
        assertTrue(changed.get(0).hasSettings());
        assertEquals(partitions.get(2).end(), changed.get(1).getHighWatermark());
        assertEquals(0, next(reporter, ALL_TOPICS).getChangedPins().getPartitionsCount());
    }

    @Test
    void reportsAllPinsAfterAnyOtherChange() {
        List<FakePartition> partitions = lead(2);
        PinReporter reporter = new PinReporter();
        next(reporter, ALL_TOPICS);
        reporter.addTo(AgentReport.newBuilder(), broker, ALL_TOPICS, 0);
        assertEquals(2, next(reporter, ALL_TOPICS).getRetentionPins().getPartitionsCount(), "after a report without a response");
        partitions.get(1).follow(2);
        assertEquals(1, next(reporter, ALL_TOPICS).getRetentionPins().getPartitionsCount(), "after a leader change");
        partitions.get(0).compact();
        assertTrue(next(reporter, ALL_TOPICS).hasRetentionPins(), "after a change of the log's configuration");
        assertTrue(next(reporter, PinReporter.Backup.DISABLED).getRetentionPins().getBackupDisabled(), "after a new selection");
        assertTrue(next(reporter, PinReporter.Backup.DISABLED).getChangedPins().getBackupDisabled());
        broker.replaced = true;
        assertEquals(AgentReport.getDefaultInstance(), next(reporter, PinReporter.Backup.DISABLED));
    }

    /** The daemon's view, which consists of the changes, must end up like a report of all pins. */
    @Test
    void theChangedPinsFollowAnUpload() {
        FakePartition partition = lead(1).get(0);
        append(partition, random, 5);
        storage.down = true;
        start();
        await(() -> status.partitions() == 1);
        PinReporter reporter = new PinReporter();
        var backup = new PinReporter.Backup(topic -> true, topic -> false, status.registry().byLeader());
        assertEquals(0, next(reporter, backup).getRetentionPins().getPartitions(0).getUploaded().getEndOffset());
        storage.down = false;
        awaitUploaded(partition);
        Pin pin = next(reporter, backup).getChangedPins().getPartitions(0);
        assertEquals(partition.end(), pin.getUploaded().getEndOffset());
        assertEquals(0, next(reporter, backup).getChangedPins().getPartitionsCount());
    }

    /** Returns a report that the daemon has accepted. */
    private AgentReport next(PinReporter reporter, PinReporter.Backup backup) {
        AgentReport.Builder report = AgentReport.newBuilder();
        reporter.addTo(report, broker, backup, 0);
        reporter.acknowledge();
        return report.build();
    }

    private List<String> backedUpTopics() {
        return pins().stream().filter(pin -> pin.getBackedUp() && !pin.hasCopy()).map(Pin::getTopic).toList();
    }

    private List<Pin> pins() {
        return manager.pins().orElseThrow().getPartitionsList();
    }
}
