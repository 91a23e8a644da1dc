// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.upload;

import io.walbridge.proto.v1.BlockedPartition;
import org.apache.kafka.common.TopicPartition;

import java.util.Map;
import java.util.stream.Collectors;
import java.util.stream.Stream;

/** A live, read-only view of the backup. {@link RemoteWalManagerMXBean} documents its gauges. Thread-safe. */
record UploadStatus(UploadRegistry registry, Recovery recovery, UploadEngine engine) {
    /** Omits partitions whose leadership was lost since the last refresh. */
    Stream<WalPartition> active() {
        return registry.current().stream().filter(partition -> partition.leader().isStillLeader());
    }

    int partitions() {
        return (int) active().count();
    }

    long bufferedBytes() {
        return engine.bufferedBytes();
    }

    long lagRecords() {
        return active().mapToLong(WalPartition::lag).sum();
    }

    Map<String, Long> walStarts() {
        return active().collect(Collectors.toMap(UploadStatus::name, WalPartition::walStart));
    }

    Map<String, Long> walEnds() {
        return active().collect(Collectors.toMap(UploadStatus::name, WalPartition::walEnd));
    }

    long walEnd(String topic, int partition) {
        TopicPartition id = new TopicPartition(topic, partition);
        return active().filter(upload -> upload.leader().id().topicPartition().equals(id))
                .mapToLong(WalPartition::walEnd).findAny().orElse(-1);
    }

    /** The RF=1 partitions that cannot currently be restored from the WAL. */
    Stream<String> unrestorable() {
        return active().filter(upload -> !upload.replicated() && !upload.isRestorable()).map(UploadStatus::name).sorted();
    }

    Stream<BlockedPartition> blocked() {
        return Stream.concat(recovery.blocked().stream(), registry.refused());
    }

    Map<String, String> ineligibleTopics() {
        return registry.ineligibleTopics();
    }

    private static String name(WalPartition partition) {
        return partition.leader().id().topicPartition().toString();
    }
}
