// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.broker;

import java.time.Duration;

/**
 * Decides when to check all logs for the changes that have no event: a new configuration, and a move to another log directory. Kafka
 * applies a configuration just after the metadata has changed. Thread-safe.
 */
public final class LogCheckTimer {
    /** For this long after a change of the metadata, every check is due. */
    private static final Duration SETTLING_TIME = Duration.ofSeconds(3);
    /** The longest time between two checks. */
    private static final Duration INTERVAL = Duration.ofSeconds(10);

    private long seenVersion = -1;
    private long changedAtNanos;
    private long checkedAtNanos;

    /**
     * Returns whether the caller must check now.
     *
     * @param version {@link Broker#leadershipVersion}
     */
    public synchronized boolean isDue(long version, long nowNanos) {
        if (version != seenVersion) {
            seenVersion = version;
            changedAtNanos = nowNanos;
        }
        boolean isDue = nowNanos - changedAtNanos < SETTLING_TIME.toNanos() || nowNanos - checkedAtNanos >= INTERVAL.toNanos();
        if (isDue) {
            checkedAtNanos = nowNanos;
        }
        return isDue;
    }
}
