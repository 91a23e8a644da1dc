// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.selector;

import java.util.concurrent.TimeUnit;

/**
 * Decides how long a replica fetcher's request may wait while consumers wait for the high watermark. A leader does not
 * complete a fetch when the high watermark rises (KAFKA-9952), so the follower has to ask again. Not thread-safe.
 */
final class ShortPoll {
    private static final int MIN_WAIT_MS = 3;
    /** A fetch costs both brokers CPU time for each partition of the fetcher, so large fetchers poll less often. */
    private static final int PARTITIONS_PER_MS = 10;

    // A fetch is extra if it is shortened and returns no records. Every other fetch earns a little less than one extra fetch
    // costs, so that the fetches less than double. One is usually enough, and further ones in a row cost more.
    private static final int CREDIT = 19;
    private static final int COST = 20;
    private static final int REPEATED_COST = 3 * COST;
    private static final int MAX_BUDGET = COST + 4 * REPEATED_COST;

    private int budget = MAX_BUDGET;
    private boolean isShortened;
    private boolean wasExtra;

    /**
     * Returns the wait of the next fetch. It is twice as long as the consumers have already waited, so it grows quickly
     * while another replica holds the high watermark back.
     */
    int maxWaitMs(int configuredMs, long waitedNanos, int partitions) {
        long shortestMs = Math.max(MIN_WAIT_MS, partitions / PARTITIONS_PER_MS);
        long waitMs = Math.max(shortestMs, 2 * TimeUnit.NANOSECONDS.toMillis(waitedNanos));
        isShortened = waitMs < configuredMs && budget >= nextCost();
        return isShortened ? (int) waitMs : configuredMs;
    }

    /** Records a response, and returns whether its fetch was an extra one. */
    boolean onResponse(boolean hasRecords) {
        boolean isExtra = isShortened && !hasRecords;
        budget = isExtra ? budget - nextCost() : Math.min(budget + CREDIT, MAX_BUDGET);
        isShortened = false;
        wasExtra = isExtra;
        return isExtra;
    }

    private int nextCost() {
        return wasExtra ? REPEATED_COST : COST;
    }
}
