// SPDX-License-Identifier: Apache-2.0
package io.walbridge.verify;

import org.apache.kafka.server.log.remote.storage.RemoteWalLogSegmentMetadata;

import java.util.Comparator;
import java.util.List;
import java.util.Map;
import java.util.NavigableMap;
import java.util.TreeMap;

/** The newest entry's leader epoch history, which identifies truncated batches (docs/reference/format.md). */
final class EpochHistory {
    private final NavigableMap<Integer, Long> starts;

    private EpochHistory(NavigableMap<Integer, Long> starts) {
        this.starts = starts;
    }

    static EpochHistory newest(List<RemoteWalLogSegmentMetadata> entries) {
        return new EpochHistory(entries.stream()
                .max(Comparator.comparingInt(RemoteWalLogSegmentMetadata::leaderEpoch)
                        .thenComparingLong(RemoteWalLogSegmentMetadata::endOffset))
                .map(RemoteWalLogSegmentMetadata::segmentLeaderEpochs).orElseGet(TreeMap::new));
    }

    /** Returns the leader epoch of an entry's batches, or -1. */
    static int batchEpoch(RemoteWalLogSegmentMetadata entry) {
        return entry.segmentLeaderEpochs().entrySet().stream()
                .filter(epoch -> epoch.getValue() <= entry.startOffset())
                .mapToInt(Map.Entry::getKey).max().orElse(-1);
    }

    /** Whether the batch lies within its epoch's offset range, and so was not truncated. */
    boolean contains(int epoch, long baseOffset, long lastOffset) {
        Long start = starts.get(epoch);
        Map.Entry<Integer, Long> next = starts.higherEntry(epoch);
        // The first epoch's start moves with the log start, perhaps into a batch.
        return start != null && (start <= baseOffset || epoch == starts.firstKey() && start <= lastOffset)
                && (next == null || lastOffset < next.getValue());
    }

    /** Returns the epoch's start offset, or null. */
    Long start(int epoch) {
        return starts.get(epoch);
    }
}
