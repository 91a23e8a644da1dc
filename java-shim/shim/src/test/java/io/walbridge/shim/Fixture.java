// SPDX-License-Identifier: Apache-2.0
package io.walbridge.shim;

import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import org.apache.kafka.common.TopicIdPartition;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.Uuid;
import org.apache.kafka.server.log.remote.storage.RemoteLogSegmentId;
import org.apache.kafka.server.log.remote.storage.RemoteWalCombinedLogSegmentMetadata;
import org.apache.kafka.server.log.remote.storage.RemoteWalCombinedLogSegmentMetadata.RemoteLogSegmentMetadataEntry;
import org.apache.kafka.server.log.remote.storage.RemoteWalCombinedLogSegmentMetadataUpdate;
import org.apache.kafka.server.log.remote.storage.RemoteWalLogSegmentMetadata;
import org.apache.kafka.server.log.remote.storage.RemoteWalLogSegmentMetadataUpdate;
import org.junit.jupiter.api.function.Executable;

import java.nio.file.Path;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Random;
import java.util.TreeMap;

/** Metadata, bytes and settings for tests. */
final class Fixture {

    static final int BROKER = 3;

    private Fixture() {
    }

    static Map<String, Object> settings(Path socket, Object... settings) {
        Map<String, Object> all = new HashMap<>();
        all.put("target", "unix://" + socket);
        all.put("copy.timeout.ms", 50_000); // The first call also loads gRPC, which is slow on a busy host.
        all.put("cluster.id", "test-cluster");
        all.put("broker.id", BROKER);
        for (int i = 0; i < settings.length; i += 2) {
            all.put((String) settings[i], settings[i + 1]);
        }
        return all;
    }

    static byte[] bytes(int size) {
        byte[] bytes = new byte[size];
        new Random(size).nextBytes(bytes);
        return bytes;
    }

    static List<RemoteWalLogSegmentMetadata> segments(int n) {
        Uuid topic = Uuid.randomUuid();
        List<RemoteWalLogSegmentMetadata> segments = new ArrayList<>();
        for (int i = 0; i < n; i++) {
            var partition = new TopicIdPartition(topic, new TopicPartition("orders", i));
            segments.add(RemoteWalLogSegmentMetadata.builder(RemoteLogSegmentId.generateNew(partition), 100 + i, 200 + i)
                    .leaderEpochs(5, new TreeMap<>(Map.of(0, 0L, 5, 90L)))
                    .maxTimestampMs(1_700_000_000_000L + i)
                    .brokerId(BROKER)
                    .brokerEpoch(42)
                    .eventTimestampMs(1_700_000_000_001L)
                    .logStartOffset(7)
                    .logDirId(Uuid.randomUuid())
                    .segmentBytes(1 << 30)
                    .highWatermark(95)
                    .build());
        }
        return segments;
    }

    static RemoteWalCombinedLogSegmentMetadata combined(List<RemoteWalLogSegmentMetadata> segments) {
        List<RemoteLogSegmentMetadataEntry> entries = segments.stream()
                .map(s -> new RemoteLogSegmentMetadataEntry(s.remoteLogSegmentId(), -1, -1)).toList();
        return new RemoteWalCombinedLogSegmentMetadata(Uuid.randomUuid(), entries, BROKER, 1_700_000_000_002L);
    }

    /** Applies the positions from an upload response to the segments. */
    static List<RemoteWalLogSegmentMetadata> copied(List<RemoteWalLogSegmentMetadata> segments,
                                                    RemoteWalCombinedLogSegmentMetadataUpdate update) {
        List<RemoteWalLogSegmentMetadata> copied = new ArrayList<>();
        for (int i = 0; i < segments.size(); i++) {
            var entry = update.remoteLogSegmentMetadataEntries().get(i);
            copied.add(segments.get(i).createWithUpdate(new RemoteWalLogSegmentMetadataUpdate(
                    entry.remoteLogSegmentId(), update.eventTimestampMs(), update.customMetadata(), update.state(),
                    update.brokerId(), update.combinedSegmentId(), update.topicIdPartition(),
                    entry.startFilePosition(), entry.endFilePosition())));
        }
        return copied;
    }

    static void assertThrowsWith(Class<? extends Throwable> type, String messagePart, Executable action) {
        String message = assertThrows(type, action).getMessage();
        assertTrue(message.contains(messagePart), message);
    }
}
