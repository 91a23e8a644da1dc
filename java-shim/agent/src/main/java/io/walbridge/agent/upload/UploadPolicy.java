// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.upload;

import java.time.Duration;
import java.util.Collection;

/**
 * The decisions in which the WAL upload and the relay differ. An {@link UploadEngine} does the rest. All methods but
 * {@link #isDurable} run on its scanner thread.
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

    /**
     * Whether a section counts only once the storage manager has confirmed it, and is retried until then. Otherwise it
     * is sent once, and the response is ignored.
     */
    boolean isDurable();
}
