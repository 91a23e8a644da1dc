// SPDX-License-Identifier: Apache-2.0
package org.apache.kafka.server.log.remote.storage;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertSame;
import static org.junit.jupiter.api.Assertions.assertThrows;

import org.apache.kafka.common.TopicIdPartition;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.Uuid;
import org.apache.kafka.common.record.Records;
import org.apache.kafka.server.log.remote.storage.RemoteLogSegmentMetadata.CustomMetadata;
import org.apache.kafka.server.log.remote.storage.RemoteWalCombinedLogSegmentMetadata.RemoteLogSegmentMetadataEntry;
import org.apache.kafka.server.log.remote.storage.RemoteWalLogSegmentMetadata.Builder;
import org.junit.jupiter.api.Test;

import java.io.InputStream;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.stream.Stream;

class RemoteWalMetadataTest {

    private static final Uuid TOPIC = new Uuid(1, 2);
    private static final Uuid COMBINED = new Uuid(3, 4);
    private static final RemoteLogSegmentId FIRST = segmentId(0);
    private static final RemoteLogSegmentId SECOND = segmentId(1);
    private static final Optional<CustomMetadata> EXTENT = Optional.of(new CustomMetadata(new byte[] {1, 2}));
    private static final RemoteLogSegmentState STARTED = RemoteLogSegmentState.COPY_SEGMENT_STARTED;
    private static final RemoteLogSegmentState FINISHED = RemoteLogSegmentState.COPY_SEGMENT_FINISHED;

    @Test
    void copyTakesCombinedMetadataFromStartedToFinished() {
        var started = new RemoteWalCombinedLogSegmentMetadata(COMBINED,
                List.of(new RemoteLogSegmentMetadataEntry(FIRST, -1, -1),
                        new RemoteLogSegmentMetadataEntry(SECOND, -1, -1)), 1, 100);
        assertEquals(STARTED, started.state());
        assertEquals(Optional.empty(), started.customMetadata());
        assertEquals(FIRST.topicIdPartition(), started.topicIdPartition());

        var places = List.of(new RemoteLogSegmentMetadataEntry(FIRST, 0, 9),
                new RemoteLogSegmentMetadataEntry(SECOND, 10, 29));
        var update = new RemoteWalCombinedLogSegmentMetadataUpdate(COMBINED, places, EXTENT, FINISHED, 1, 200);
        assertEquals(new RemoteWalCombinedLogSegmentMetadata(COMBINED, places, EXTENT, FINISHED, 1, 200),
                started.createWithUpdates(update));

        var other = new RemoteWalCombinedLogSegmentMetadataUpdate(TOPIC, places, EXTENT, FINISHED, 1, 200);
        assertThrows(IllegalArgumentException.class, () -> started.createWithUpdates(other));
    }

    @Test
    void copyTakesASectionFromStartedToFinished() {
        var started = builder().build();
        assertEquals(STARTED, started.state());
        assertEquals(Optional.empty(), started.combinedSegmentId());
        assertEquals(-1, started.startFilePosition());

        var combined = started.createWithUpdate(COMBINED);
        assertEquals(Optional.of(COMBINED), combined.combinedSegmentId());
        assertEquals(STARTED, combined.state());

        var finished = combined.createWithUpdate(new RemoteWalLogSegmentMetadataUpdate(FIRST, 200, EXTENT, FINISHED, 1,
                COMBINED, FIRST.topicIdPartition(), 5, 24));
        assertEquals(builder().brokerId(1).eventTimestampMs(200).copied(COMBINED, EXTENT, 5, 24).build(), finished);

        var other = new RemoteWalLogSegmentMetadataUpdate(SECOND, 200, EXTENT, FINISHED, 1, COMBINED,
                FIRST.topicIdPartition(), 5, 24);
        assertThrows(IllegalArgumentException.class, () -> combined.createWithUpdate(other));
    }

    /** Each value differs from the first in one field, which must affect equals and toString. */
    @Test
    void everyFieldTakesPartInEquals() {
        var none = Optional.<CustomMetadata>empty();
        var entries = List.of(new RemoteLogSegmentMetadataEntry(FIRST, 0, 1));
        var otherEntries = List.of(new RemoteLogSegmentMetadataEntry(FIRST, 0, 2));
        assertAllDiffer(List.of(
                new RemoteLogSegmentMetadataEntry(FIRST, 0, 1),
                new RemoteLogSegmentMetadataEntry(SECOND, 0, 1),
                new RemoteLogSegmentMetadataEntry(FIRST, 1, 1),
                new RemoteLogSegmentMetadataEntry(FIRST, 0, 2)));
        assertAllDiffer(List.of(
                new RemoteWalCombinedLogSegmentMetadata(COMBINED, entries, none, STARTED, 1, 100),
                new RemoteWalCombinedLogSegmentMetadata(TOPIC, entries, none, STARTED, 1, 100),
                new RemoteWalCombinedLogSegmentMetadata(COMBINED, otherEntries, none, STARTED, 1, 100),
                new RemoteWalCombinedLogSegmentMetadata(COMBINED, entries, EXTENT, STARTED, 1, 100),
                new RemoteWalCombinedLogSegmentMetadata(COMBINED, entries, none, FINISHED, 1, 100),
                new RemoteWalCombinedLogSegmentMetadata(COMBINED, entries, none, STARTED, 2, 100),
                new RemoteWalCombinedLogSegmentMetadata(COMBINED, entries, none, STARTED, 1, 101),
                new RemoteWalCombinedLogSegmentMetadata(COMBINED, entries, 1, 100).forRelay(List.of(List.of()))));
        assertAllDiffer(List.of(
                new RemoteWalCombinedLogSegmentMetadataUpdate(COMBINED, entries, none, STARTED, 1, 100),
                new RemoteWalCombinedLogSegmentMetadataUpdate(TOPIC, entries, none, STARTED, 1, 100),
                new RemoteWalCombinedLogSegmentMetadataUpdate(COMBINED, otherEntries, none, STARTED, 1, 100),
                new RemoteWalCombinedLogSegmentMetadataUpdate(COMBINED, entries, EXTENT, STARTED, 1, 100),
                new RemoteWalCombinedLogSegmentMetadataUpdate(COMBINED, entries, none, FINISHED, 1, 100),
                new RemoteWalCombinedLogSegmentMetadataUpdate(COMBINED, entries, none, STARTED, 2, 100),
                new RemoteWalCombinedLogSegmentMetadataUpdate(COMBINED, entries, none, STARTED, 1, 101)));
        TopicIdPartition p = FIRST.topicIdPartition();
        TopicIdPartition q = SECOND.topicIdPartition();
        assertAllDiffer(List.of(
                new RemoteWalLogSegmentMetadataUpdate(FIRST, 1, none, STARTED, 1, COMBINED, p, 0, 1),
                new RemoteWalLogSegmentMetadataUpdate(SECOND, 1, none, STARTED, 1, COMBINED, p, 0, 1),
                new RemoteWalLogSegmentMetadataUpdate(FIRST, 2, none, STARTED, 1, COMBINED, p, 0, 1),
                new RemoteWalLogSegmentMetadataUpdate(FIRST, 1, EXTENT, STARTED, 1, COMBINED, p, 0, 1),
                new RemoteWalLogSegmentMetadataUpdate(FIRST, 1, none, FINISHED, 1, COMBINED, p, 0, 1),
                new RemoteWalLogSegmentMetadataUpdate(FIRST, 1, none, STARTED, 2, COMBINED, p, 0, 1),
                new RemoteWalLogSegmentMetadataUpdate(FIRST, 1, none, STARTED, 1, TOPIC, p, 0, 1),
                new RemoteWalLogSegmentMetadataUpdate(FIRST, 1, none, STARTED, 1, COMBINED, q, 0, 1),
                new RemoteWalLogSegmentMetadataUpdate(FIRST, 1, none, STARTED, 1, COMBINED, p, 1, 1),
                new RemoteWalLogSegmentMetadataUpdate(FIRST, 1, none, STARTED, 1, COMBINED, p, 0, 2)));
        assertAllDiffer(Stream.of(
                builder(),
                builder(SECOND, 5, 9),
                builder(FIRST, 6, 9),
                builder(FIRST, 5, 8),
                builder().maxTimestampMs(2),
                builder().brokerId(2),
                builder().brokerEpoch(2),
                builder().eventTimestampMs(2),
                builder().leaderEpochs(2, Map.of(0, 0L)),
                builder().leaderEpochs(1, Map.of(1, 0L)),
                builder().logStartOffset(2),
                builder().highWatermark(2),
                builder().logDirId(TOPIC),
                builder().segmentBytes(2),
                builder().copied(COMBINED, none, 0, 1),
                builder().copied(TOPIC, none, 0, 1),
                builder().copied(COMBINED, EXTENT, 0, 1),
                builder().copied(COMBINED, none, 1, 1),
                builder().copied(COMBINED, none, 0, 2)).map(Builder::build).toList());
    }

    @Test
    void constructorsMakeDefensiveCopies() {
        Map<Integer, Long> epochs = new HashMap<>(Map.of(0, 0L));
        var section = builder().leaderEpochs(1, epochs).build();
        epochs.put(1, 7L);
        assertEquals(Map.of(0, 0L), section.segmentLeaderEpochs());
        assertThrows(UnsupportedOperationException.class, () -> section.segmentLeaderEpochs().clear());

        var entries = new ArrayList<>(List.of(new RemoteLogSegmentMetadataEntry(FIRST, 0, 1)));
        var combined = new RemoteWalCombinedLogSegmentMetadata(COMBINED, entries, 1, 1);
        entries.clear();
        assertEquals(1, combined.remoteLogSegmentMetadataEntries().size());
    }

    @Test
    void rejectsInvalidArguments() {
        assertThrows(IllegalArgumentException.class, () -> builder(FIRST, -1, 9));
        assertThrows(IllegalArgumentException.class, () -> builder(FIRST, 5, 4));
        assertThrows(IllegalArgumentException.class, () -> RemoteWalLogSegmentMetadata.builder(FIRST, 5, 9).build());
        assertThrows(NullPointerException.class, () -> builder().logDirId(null));
        assertThrows(IllegalArgumentException.class,
                () -> new RemoteWalCombinedLogSegmentMetadata(COMBINED, List.of(), 1, 1));
    }

    @Test
    void overloadDelegatesToTheKipMethod() throws RemoteStorageException {
        var combined = new RemoteWalCombinedLogSegmentMetadata(COMBINED,
                List.of(new RemoteLogSegmentMetadataEntry(FIRST, -1, -1)), 1, 100);
        var update = new RemoteWalCombinedLogSegmentMetadataUpdate(COMBINED,
                combined.remoteLogSegmentMetadataEntries(), EXTENT, FINISHED, 1, 200);
        RemoteWalStorageManager printed = new RemoteWalStorageManager() {
            @Override
            public RemoteWalCombinedLogSegmentMetadataUpdate copyLogSegmentData(
                    RemoteWalCombinedLogSegmentMetadata metadata, List<Records> recordsList) {
                assertSame(combined, metadata);
                return update;
            }

            @Override
            public InputStream fetchLogSegment(RemoteWalLogSegmentMetadata metadata, int start, int end) {
                return InputStream.nullInputStream();
            }

            @Override
            public void configure(Map<String, ?> configs) {
            }

            @Override
            public void close() {
            }
        };
        assertSame(update, printed.copyLogSegmentData(combined, List.of(), List.of(builder().build())));
    }

    private static void assertAllDiffer(List<?> values) {
        assertEquals(values.size(), new HashSet<>(values).size(), () -> "equal: " + values);
        Set<String> printed = new HashSet<>();
        values.forEach(value -> printed.add(value.toString()));
        assertEquals(values.size(), printed.size(), () -> "duplicate toString: " + values);
    }

    private static Builder builder() {
        return builder(FIRST, 5, 9);
    }

    private static Builder builder(RemoteLogSegmentId id, long startOffset, long endOffset) {
        return RemoteWalLogSegmentMetadata.builder(id, startOffset, endOffset).leaderEpochs(1, Map.of(0, 0L));
    }

    private static RemoteLogSegmentId segmentId(int partition) {
        return new RemoteLogSegmentId(new TopicIdPartition(TOPIC, new TopicPartition("t", partition)),
                new Uuid(9, partition));
    }
}
