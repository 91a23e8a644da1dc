// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.checkpoint;

import org.apache.kafka.common.TopicIdPartition;
import org.apache.kafka.server.log.remote.storage.RemoteWalLogSegmentMetadata;

import java.util.Map;
import java.util.NavigableMap;

/**
 * The progress of a partition's upload. The local log may have been truncated since.
 *
 * @param section an uploaded section, which carries the log's leader epoch history at that time
 * @param offset the exclusive end offset of the uploaded records; there may be skipped ranges below it
 * @param replicated whether they were uploaded as replicated records, which expire regardless of retention pins
 */
public record UploadPosition(RemoteWalLogSegmentMetadata section, long offset, boolean replicated) {
    public TopicIdPartition id() {
        return section.topicIdPartition();
    }

    /**
     * Returns the offset up to which the current log is uploaded. As in follower truncation (KIP-279), two logs match
     * up to the smaller end offset of their last common leader epoch.
     */
    public long resumeOffset(NavigableMap<Integer, Long> currentHistory, long logStartOffset, long logEndOffset) {
        NavigableMap<Integer, Long> epochHistory = section.segmentLeaderEpochs();
        for (int epoch : epochHistory.descendingKeySet()) {
            if (currentHistory.containsKey(epoch)) {
                long common = Math.min(endOf(epoch, epochHistory, offset), endOf(epoch, currentHistory, logEndOffset));
                return Math.max(logStartOffset, Math.min(offset, common));
            }
        }
        return logStartOffset;
    }

    private static long endOf(int epoch, NavigableMap<Integer, Long> epochHistory, long logEnd) {
        Map.Entry<Integer, Long> next = epochHistory.higherEntry(epoch);
        return next == null ? logEnd : next.getValue();
    }
}
