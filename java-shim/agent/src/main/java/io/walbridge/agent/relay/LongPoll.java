// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.relay;

import java.util.concurrent.TimeUnit;

/**
 * Shortens the long poll of a direct fetcher while its relayed twin is busy. Thread-safe; times are those of
 * System.nanoTime.
 *
 * <p>A fetcher picks up a new high watermark or a new partition only when its current fetch returns. In stock Kafka the
 * busy topics make that happen constantly. Once they are relayed, consumers that fetch from followers, and producers
 * after a leader change, would instead wait for replica.fetch.wait.max.ms.
 */
final class LongPoll {
    private static final int MIN_WAIT_MS = 10;
    private static final int MAX_WAIT_MS = 50;

    private volatile long relayedActiveAt;
    private volatile long directActiveAt;

    LongPoll(long now) {
        relayedActiveAt = now - TimeUnit.DAYS.toNanos(1);
        directActiveAt = relayedActiveAt;
    }

    /** Records a non-empty Fetch response on one of the two routes. */
    void recordActivity(boolean relayed, long now) {
        if (relayed) {
            relayedActiveAt = now;
        } else {
            directActiveAt = now;
        }
    }

    /**
     * Returns the direct fetcher's maximum wait. It is shortest after new records, when the high watermark is about to
     * move.
     */
    int maxWaitMs(int configuredMs, long now) {
        if (TimeUnit.NANOSECONDS.toMillis(now - relayedActiveAt) >= configuredMs) {
            return configuredMs;
        }
        long idleMs = TimeUnit.NANOSECONDS.toMillis(now - directActiveAt);
        return (int) Math.min(Math.max(idleMs, MIN_WAIT_MS), Math.min(MAX_WAIT_MS, configuredMs));
    }
}
