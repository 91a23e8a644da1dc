// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.backup;

import io.walbridge.agent.broker.LeaderPartition;
import io.walbridge.agent.checkpoint.ResumePoint;
import io.walbridge.agent.checkpoint.UploadPosition;
import io.walbridge.agent.upload.UploadCursor;
import org.apache.kafka.server.log.remote.storage.RemoteWalLogSegmentMetadata;

import java.util.List;

/**
 * The backup of one partition in one leader epoch. It adds to the engine's cursors what a restart and a restore need: where
 * the upload can resume, and whether the backup has the whole log. Thread-safe once it has begun.
 *
 * <p>A synchronous partition has a second cursor, which starts at the high watermark and follows the log end. Clients wait only
 * for that one. The first cursor uploads the older records meanwhile, and ends where the second one starts.
 */
final class PartitionBackup {
    private final UploadCursor cursor;
    private final ResumePoint resumedFrom;
    /** Null unless the partition is synchronous. */
    private UploadCursor syncCursor;
    /** The log end offset when the upload began. The log is restorable once it has been uploaded this far. */
    private volatile long initialLogEnd;

    /**
     * @param cursor starts at the first offset that is not known to be in the backup
     * @param resumedFrom the source of that offset, or null if it is the log's start
     */
    PartitionBackup(UploadCursor cursor, ResumePoint resumedFrom) {
        this.cursor = cursor;
        this.resumedFrom = resumedFrom;
    }

    /** Leaves the offsets from the start of another cursor on to that cursor. Call it before the upload begins. */
    void makeSynchronous(UploadCursor fromHighWatermark) {
        syncCursor = fromHighWatermark;
        cursor.endAt(fromHighWatermark.nextOffset());
    }

    boolean isSynchronous() {
        return syncCursor != null;
    }

    List<UploadCursor> cursors() {
        return isSynchronous() ? List.of(cursor, syncCursor) : List.of(cursor);
    }

    /** Returns the cursor at which the contiguous range of stored offsets ends. */
    private UploadCursor leadingCursor() {
        boolean hasJoined = isSynchronous() && cursor.lag() == 0 && syncCursor.storedEnd() > cursor.storedEnd();
        return hasJoined ? syncCursor : cursor;
    }

    LeaderPartition leader() {
        return cursor.leader();
    }

    boolean isStopped() {
        return cursor.isStopped();
    }

    /** Returns null unless the upload continues an earlier one. */
    ResumePoint resumedFrom() {
        return resumedFrom;
    }

    /** Starts the upload. If this throws, no append listener is registered. */
    void begin() {
        initialLogEnd = leader().logEndOffset();
        cursors().forEach(UploadCursor::begin);
    }

    /** Stops the upload permanently. Requests that are in flight may still complete. */
    void stop() {
        cursors().forEach(UploadCursor::stop);
    }

    /** See {@link BackupMXBean#getStoredStarts}. */
    long storedStart() {
        return cursor.storedStart();
    }

    /** See {@link BackupMXBean#storedEnd}. */
    long storedEnd() {
        return leadingCursor().storedEnd();
    }

    /** Returns the number of offsets that remain to be uploaded. */
    long lag() {
        return cursors().stream().mapToLong(UploadCursor::lag).sum();
    }

    /** Whether the log can be restored from its start, except for recent appends. */
    boolean isRestorable() {
        return storedEnd() >= initialLogEnd && areEarlierOffsetsStored();
    }

    /** Returns the position from which a later upload can resume, or null unless all offsets below it are in the backup. */
    UploadPosition position() {
        UploadCursor leading = leadingCursor();
        RemoteWalLogSegmentMetadata lastStored = leading.lastStored();
        if (!areEarlierOffsetsStored()) {
            return null;
        }
        if (lastStored != null) {
            return new UploadPosition(lastStored, leading.storedEnd());
        }
        return resumedFrom == null ? null : resumedFrom.position();
    }

    /** Whether the offsets below the cursor's start are known to be in the backup. A checkpoint counts once it is verified. */
    private boolean areEarlierOffsetsStored() {
        return resumedFrom == null || resumedFrom.isValid();
    }

    @Override
    public String toString() {
        return cursor.toString();
    }
}
