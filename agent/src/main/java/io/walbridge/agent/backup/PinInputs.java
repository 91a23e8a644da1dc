// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.backup;

import io.walbridge.agent.broker.LeaderPartition;
import org.apache.kafka.common.Uuid;

import java.util.Objects;

/**
 * Detects whether a partition's pin has changed, from a few values that are much cheaper to read than the pin. It misses the progress of
 * tiered storage, which therefore waits for the next report of all pins. Until then, a restore would only start earlier. Not thread-safe.
 */
final class PinInputs {
    private final LeaderPartition leader;
    private final PartitionBackup upload;
    private final Object config;
    private long logStart;
    private long highWatermark;
    private long uploadedEnd;
    private boolean isCaughtUp;
    /** The id of the complete copy, or null. */
    private Uuid copy;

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

    /** Whether the leadership, the log and its configuration are the same as at first. */
    boolean isValid() {
        return leader.configVersion() == config && leader.isCurrent();
    }

    /** Reads the values again, and returns whether the pin may have changed since they were last read. */
    boolean update() {
        long newLogStart = leader.logStartOffset();
        long newHighWatermark = leader.highWatermark();
        boolean wasCaughtUp = isCaughtUp;
        isCaughtUp = upload == null || upload.isCaughtUp();
        long newUploadedEnd = upload == null ? 0 : upload.caughtUpAt();
        boolean hasMoved = newLogStart != logStart || newHighWatermark != highWatermark || newUploadedEnd != uploadedEnd;
        Uuid earlierCopy = copy;
        copy = upload == null ? null : upload.copies().completeId();
        logStart = newLogStart;
        highWatermark = newHighWatermark;
        uploadedEnd = newUploadedEnd;
        return hasMoved || !wasCaughtUp || !isCaughtUp || !Objects.equals(copy, earlierCopy);
    }
}
