// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.relay;

import java.util.concurrent.TimeUnit;

/**
 * Shortens the long poll of a direct fetcher while its relayed twin is busy. Thread-safe; times are those of
 * System.nanoTime.
 *
 * <p>A fetcher picks up a new partition only when its current fetch returns. In stock Kafka the busy topics make that
 * happen constantly. Once they are relayed, producers would instead wait for replica.fetch.wait.max.ms after a leader change.
 */
final class LongPoll {
    private static final int MAX_WAIT_MS = 50;

    private volatile long relayedActiveAt;

    LongPoll(long now) {
        relayedActiveAt = now - TimeUnit.DAYS.toNanos(1);
    }

    /** Records a non-empty Fetch response to the relayed fetcher. */
    void recordRelayedActivity(long now) {
        relayedActiveAt = now;
    }

    /** Returns the direct fetcher's maximum wait. */
    int maxWaitMs(int configuredMs, long now) {
        boolean isTwinBusy = TimeUnit.NANOSECONDS.toMillis(now - relayedActiveAt) < configuredMs;
        return isTwinBusy ? Math.min(MAX_WAIT_MS, configuredMs) : configuredMs;
    }
}
