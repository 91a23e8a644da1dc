// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.selector;

import java.util.concurrent.TimeUnit;

/**
 * Decides how long a replica fetcher's request may wait while consumers are waiting for the high watermark. A leader does not
 * complete a follower's fetch when the high watermark rises (KAFKA-9952), so the follower must fetch again to learn the new value.
 * Not thread-safe.
 *
 * <p>A fetch is <em>extra</em> if its wait was shortened and it returned no records. The waits grow geometrically, so a high
 * watermark that does not rise causes at most six extra fetches with Kafka's default wait.
 */
final class ShortPoll {
    private static final int MIN_WAIT_MS = 3;
    /** A fetch costs both brokers CPU time for each partition of the fetcher, so the shortest wait is 1 ms per this many partitions. */
    private static final int PARTITIONS_PER_MS = 10;

    /** Whether the fetch in flight has a shortened wait. */
    private boolean isShortened;

    /**
     * Returns the wait of the next fetch. It is twice as long as the consumers have already waited, so it grows quickly while another
     * replica holds the high watermark back.
     *
     * @param partitions the number of all partitions of the fetcher
     */
    int maxWaitMs(int configuredMs, long waitedNanos, int partitions) {
        long shortestMs = Math.max(MIN_WAIT_MS, partitions / PARTITIONS_PER_MS);
        long waitedMs = TimeUnit.NANOSECONDS.toMillis(waitedNanos);
        long waitMs = Math.max(shortestMs, 2 * waitedMs);
        isShortened = waitMs < configuredMs;
        return isShortened ? (int) waitMs : configuredMs;
    }

    /** Records a response, and returns whether its fetch was extra. */
    boolean onResponse(boolean hasRecords) {
        boolean isExtra = isShortened && !hasRecords;
        isShortened = false;
        return isExtra;
    }
}
