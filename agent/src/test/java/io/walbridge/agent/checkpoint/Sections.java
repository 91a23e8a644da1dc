// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.checkpoint;

import org.apache.kafka.common.TopicIdPartition;
import org.apache.kafka.common.Uuid;
import org.apache.kafka.server.log.remote.storage.RemoteLogSegmentId;
import org.apache.kafka.server.log.remote.storage.RemoteLogSegmentMetadata.CustomMetadata;
import org.apache.kafka.server.log.remote.storage.RemoteWalLogSegmentMetadata;

import java.util.NavigableMap;
import java.util.Optional;

/** Builds the metadata of uploaded sections. */
public final class Sections {
    private Sections() {}

    public static RemoteWalLogSegmentMetadata stored(TopicIdPartition id, NavigableMap<Integer, Long> epochHistory,
            long base, long last) {
        return RemoteWalLogSegmentMetadata.builder(new RemoteLogSegmentId(id, Uuid.randomUuid()), base, last)
                .leaderEpochs(epochHistory.lastKey(), epochHistory)
                .maxTimestampMs(1)
                .brokerId(1)
                .brokerEpoch(5)
                .eventTimestampMs(77)
                .logStartOffset(0)
                .logDirId(Uuid.randomUuid())
                .segmentBytes(1 << 20)
                .copied(Uuid.randomUuid(), Optional.of(new CustomMetadata(new byte[48])), 100, 199)
                .build();
    }
}
