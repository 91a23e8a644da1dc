// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.backup;

import io.walbridge.agent.broker.LeaderPartition;

/** Detects whether a partition's pin may have changed, from a few values that are much cheaper to read than the pin. Not thread-safe. */
final class PinInputs {
    private final LeaderPartition leader;
    private final PartitionBackup upload;
    private final Object config;
    private long logStart;
    private long firstUntiered;
    private long highWatermark;
    private long logEnd;
    private boolean isCaughtUp;

    /**
     * Reads the values. Read the pin afterwards, so that no change is missed.
     *
     * @param upload is null if the partition's upload is not running
     */
    PinInputs(LeaderPartition leader, PartitionBackup upload) {
        this.leader = leader;
        this.upload = upload;
        config = leader.configVersion();
        update();
    }

    LeaderPartition leader() {
        return leader;
    }

    /** Whether the leadership, the log and its configuration are the same as at first. Kafka changes them some time after the metadata. */
    boolean isValid() {
        return leader.configVersion() == config && leader.isCurrent();
    }

    /** Reads the values again, and returns whether the pin may have changed since they were last read. */
    boolean update() {
        long newLogStart = leader.logStartOffset();
        long newFirstUntiered = leader.firstUntieredOffset();
        long newHighWatermark = leader.highWatermark();
        long newLogEnd = leader.logEndOffset();
        boolean wasCaughtUp = isCaughtUp;
        isCaughtUp = upload == null || upload.isCaughtUp();
        boolean hasMoved = newLogStart != logStart || newFirstUntiered != firstUntiered || newHighWatermark != highWatermark || newLogEnd != logEnd;
        logStart = newLogStart;
        firstUntiered = newFirstUntiered;
        highWatermark = newHighWatermark;
        logEnd = newLogEnd;
        return hasMoved || !wasCaughtUp || !isCaughtUp;
    }
}
