// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.selector;

import java.util.concurrent.TimeUnit;

/**
 * Decides how long a replica fetcher's request may wait while consumers are waiting for the high watermark. A leader does not
 * complete a follower's fetch when the high watermark rises (KAFKA-9952), so the follower must fetch again to learn the new value.
 * Not thread-safe.
 *
 * <p>A fetch is <em>extra</em> if its wait was shortened and it returned no records. A budget limits the extra fetches: each of them
 * spends points, and every other fetch earns points.
 */
final class ShortPoll {
    private static final int MIN_WAIT_MS = 3;
    /** A fetch costs both brokers CPU time for each partition of the fetcher, so the shortest wait is 1 ms per this many partitions. */
    private static final int PARTITIONS_PER_MS = 10;

    /** The points that a normal fetch earns. They are fewer than an extra fetch costs, so the number of fetches less than doubles. */
    private static final int NORMAL_FETCH_CREDIT = 19;
    private static final int EXTRA_FETCH_COST = 20;
    /** The cost of an extra fetch that directly follows another extra fetch. It is higher, because one is usually enough. */
    private static final int REPEATED_EXTRA_FETCH_COST = 3 * EXTRA_FETCH_COST;
    /** A full budget allows five extra fetches in a row. */
    private static final int MAX_BUDGET = EXTRA_FETCH_COST + 4 * REPEATED_EXTRA_FETCH_COST;

    private int budget = MAX_BUDGET;
    /** Whether the fetch in flight has a shortened wait. */
    private boolean isShortened;
    private boolean wasPreviousExtra;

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
        isShortened = waitMs < configuredMs && budget >= nextExtraFetchCost();
        return isShortened ? (int) waitMs : configuredMs;
    }

    /** Records a response, and returns whether its fetch was extra. */
    boolean onResponse(boolean hasRecords) {
        boolean isExtra = isShortened && !hasRecords;
        if (isExtra) {
            budget -= nextExtraFetchCost();
        } else {
            budget = Math.min(budget + NORMAL_FETCH_CREDIT, MAX_BUDGET);
        }
        isShortened = false;
        wasPreviousExtra = isExtra;
        return isExtra;
    }

    private int nextExtraFetchCost() {
        return wasPreviousExtra ? REPEATED_EXTRA_FETCH_COST : EXTRA_FETCH_COST;
    }
}
