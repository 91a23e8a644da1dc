// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.upload;

import java.time.Duration;
import java.util.Collection;
import java.util.List;

/**
 * The decisions in which the backup and the relay differ. An {@link UploadEngine} does the rest. It calls
 * {@link #requestBytes} and {@link #uploadOnce} on its combiner threads, and the other methods on its scanner thread.
 * All times are those of {@link System#nanoTime}.
 */
public interface UploadPolicy {
    /** Starts and stops the uploads of partitions. It is called before each scan. */
    void refresh(long nowNanos);

    /** Lets partitions skip records. It is called in each scan, with the partitions that have unread records. */
    void limitBacklog(Collection<UploadCursor> unread, long nowNanos);

    /** Waits after a scan that found records. The appends in that time are uploaded together. */
    void pause(long scanStartNanos, int requestsInFlight);

    /** Returns the longest time between two scans while there are no appends. */
    Duration idleInterval();

    /** Sorts the partitions that a scan is about to read. Their sections are queued in the same order. */
    default void arrange(List<UploadCursor> readable) {}

    /** Returns the most bytes of a section with several batches. A request never divides a section. */
    default int sectionBytes() {
        return Integer.MAX_VALUE;
    }

    /** Returns the preferred size of the next request, given the size of all queued sections. */
    default long requestBytes(long queuedBytes) {
        return queuedBytes;
    }

    /**
     * Lets the policy upload the sections itself, in a single attempt.
     *
     * @return true if the policy has made that attempt, whatever its outcome; false to have the engine upload the
     *     sections, and retry until they are stored
     */
    default boolean uploadOnce(List<PendingSection> sections, SectionUploader uploader) throws InterruptedException {
        return false;
    }
}
