// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.relay;

import java.util.concurrent.TimeUnit;

/**
 * Shortens the long poll of a direct fetcher while its relayed twin is busy. Thread-safe; times are values of System.nanoTime.
 *
 * <p>A fetcher picks up a new partition only when its current fetch returns. In stock Kafka, the busy topics make fetches return
 * all the time. Once those topics are relayed, the direct fetcher is mostly idle, and after a leader change producers would wait
 * for replica.fetch.wait.max.ms.
 */
final class LongPoll {
    private static final int SHORTENED_WAIT_MS = 50;

    /** When the relayed fetcher last received a response that was not empty. */
    private volatile long relayedActiveAt;

    LongPoll(long now) {
        // Start long enough ago that the relayed fetcher counts as idle.
        relayedActiveAt = now - TimeUnit.DAYS.toNanos(1);
    }

    /** Records that the relayed fetcher has received a response that was not empty. */
    void recordRelayedActivity(long now) {
        relayedActiveAt = now;
    }

    /** Returns the maximum wait of the direct fetcher's next request. */
    int maxWaitMs(int configuredMs, long now) {
        long relayedIdleMs = TimeUnit.NANOSECONDS.toMillis(now - relayedActiveAt);
        if (relayedIdleMs >= configuredMs) {
            return configuredMs;
        }
        return Math.min(SHORTENED_WAIT_MS, configuredMs);
    }
}
