// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.backup;

import io.walbridge.agent.broker.LeaderPartition;
import io.walbridge.agent.upload.UploadCursor;
import io.walbridge.proto.frame.v1.Pin;
import org.apache.kafka.common.TopicIdPartition;

import java.time.Duration;
import java.util.List;

/** The backup of one partition in one leader epoch: either under the topic's own id, or as copies. Thread-safe once it has begun. */
sealed interface LogUpload permits PartitionBackup, CopySeries {
    LeaderPartition leader();

    /** Returns the partition that the daemon's check names in a request to upload offsets again. */
    TopicIdPartition storedAs();

    List<UploadCursor> cursors();

    /** Whether the log is known to have batches that Kafka's cleaner has changed, whatever its cleanup.policy is now. */
    boolean hasCleanedBatches();

    boolean isStopped();

    /** Stops the upload permanently. Requests that are in flight may still complete. */
    void stop();

    /** Stores the offsets in [from, to) again, which the buckets have lost. */
    void reupload(long from, long to);

    /** Whether {@link #reupload} has work left. */
    boolean isReuploading();

    /** See {@link BackupMXBean#getStoredStarts}. */
    long storedStart();

    /** See {@link BackupMXBean#storedEnd}. */
    long storedEnd();

    /** Returns the number of offsets that remain to be uploaded. */
    long lag();

    /** Returns how long the first new record that is missing has been in the log. See {@link AppendTimes#sampleLag}. */
    Duration sampleTailLag(long nowNanos);

    /** Whether the log can be restored from its start, except for recent appends. */
    boolean isRestorable();

    /** Whether the log is restorable, and nothing remains to be uploaded. It is cheap for an idle partition. */
    boolean isCaughtUp();

    /** Returns the log end offset at which {@link #isCaughtUp} has last been true. */
    long caughtUpAt();

    /** Call this after the upload has got something to do that no append has announced. */
    default void markBusy() {}

    /** Adds the upload's state to the partition's pin, and returns the pins of its copies. */
    List<Pin> describe(Pin.Builder pin);
}
