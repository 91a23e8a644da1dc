// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.backup;

import io.walbridge.agent.upload.UploadCursor;
import io.walbridge.agent.upload.UploadEngine;
import io.walbridge.proto.v1.RejectedSection;
import org.apache.kafka.common.TopicPartition;

import java.time.Duration;
import java.util.Comparator;
import java.util.List;
import java.util.Map;
import java.util.stream.Collectors;
import java.util.stream.Stream;

/** A live, read-only view of a running backup. {@link BackupMXBean} documents its gauges. Thread-safe. */
record UploadStatus(UploadRegistry registry, List<UploadEngine> engines) {
    /** The stored end offset of a partition that is not being uploaded. */
    static final long NOT_UPLOADED = -1;

    /** Returns the uploads, except those whose leadership was lost since the last refresh. */
    Stream<PartitionBackup> active() {
        return registry.current().stream().filter(upload -> upload.leader().isStillLeader());
    }

    /** Returns the active uploads that have something left to do. It is cheap for all others. */
    private Stream<PartitionBackup> behind() {
        return registry.current().stream().filter(upload -> !upload.isCaughtUp() && upload.leader().isStillLeader());
    }

    int partitions() {
        return (int) active().count();
    }

    long bufferedBytes() {
        return engines.stream().mapToLong(UploadEngine::bufferedBytes).sum();
    }

    long lagRecords() {
        return behind().mapToLong(PartitionBackup::lag).sum();
    }

    /** Returns the highest lag of any partition's new records. Each call is also a sample for the later ones. */
    Duration sampleLag(long nowNanos) {
        return registry.current().stream()
                .filter(upload -> upload.isCaughtUp() || upload.leader().isStillLeader())
                .map(upload -> upload.sampleTailLag(nowNanos))
                .max(Comparator.naturalOrder())
                .orElse(Duration.ZERO);
    }

    Map<String, Long> storedStarts() {
        return active().collect(Collectors.toMap(UploadStatus::name, PartitionBackup::storedStart));
    }

    Map<String, Long> storedEnds() {
        return active().collect(Collectors.toMap(UploadStatus::name, PartitionBackup::storedEnd));
    }

    long storedEnd(String topic, int partition) {
        TopicPartition name = new TopicPartition(topic, partition);
        return active()
                .filter(upload -> upload.leader().id().topicPartition().equals(name))
                .mapToLong(PartitionBackup::storedEnd)
                .findAny()
                .orElse(NOT_UPLOADED);
    }

    /** Returns the sorted names of the partitions that cannot currently be restored from the backup. */
    Stream<String> unrestorable() {
        return behind()
                .filter(upload -> !upload.isRestorable())
                .map(UploadStatus::name)
                .sorted();
    }

    /** Returns the first rejected section of each cursor that has one. */
    Stream<RejectedSection> rejectedSections() {
        return behind().flatMap(upload -> upload.cursors().stream()).flatMap(UploadStatus::rejectedSection);
    }

    private static Stream<RejectedSection> rejectedSection(UploadCursor cursor) {
        return cursor.rejection().stream().map(rejection -> RejectedSection.newBuilder()
                .setTopic(cursor.leader().id().topic())
                .setPartition(cursor.leader().id().partition())
                .setBaseOffset(rejection.from())
                .setLastOffset(rejection.to() - 1)
                .setReason(rejection.reason())
                .build());
    }

    Map<String, String> ineligibleTopics() {
        return registry.ineligibleTopics();
    }

    private static String name(PartitionBackup upload) {
        return upload.leader().id().topicPartition().toString();
    }
}
