// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.upload;

import java.time.Duration;
import java.util.Collection;
import java.util.List;

/**
 * The decisions in which the backup and the relay differ. An {@link UploadEngine} does the rest. The last two methods
 * run on its combiner threads, and the others on its scanner thread.
 */
interface UploadPolicy {
    /** Starts and stops the uploads of partitions. Called before each scan, with {@link System#nanoTime}. */
    void refresh(long nowNanos);

    /** May make partitions skip records. Called in each scan, with the partitions that have unread records. */
    void limitBacklog(Collection<WalPartition> unread, long nowNanos);

    /** Waits for more appends after a scan that found records. */
    void linger(long scanStartNanos);

    /** Returns the longest time between two scans without appends. */
    Duration idleInterval();

    /** Orders the partitions that a scan is about to read, and so their sections. */
    default void arrange(List<WalPartition> readable) {}

    /** Returns the preferred size of the next request, given the size of all queued sections. */
    default long requestBytes(long queuedBytes) {
        return queuedBytes;
    }

    /**
     * Lets the policy make a single attempt to upload the sections. If it returns false instead, the engine retries
     * them until the storage manager has confirmed them.
     */
    default boolean uploadOnce(List<WalSection> sections, SectionUploader uploader) throws InterruptedException {
        return false;
    }
}
