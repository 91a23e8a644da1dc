// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.selector;

import java.time.Duration;

/**
 * Limits how often a follower sends back one consumer of one partition. Thread-safe; times are those of System.nanoTime.
 *
 * <p>A consumer can ignore the response, and a leader with other settings can redirect it again at once. The follower
 * serves the consumer between two attempts, so that it neither starves nor spins.
 */
final class SendBackBackoff {
    static final Duration MIN_INTERVAL = Duration.ofSeconds(1);
    static final Duration MAX_INTERVAL = Duration.ofMinutes(1);

    private long intervalNanos;
    private long sentAt;

    /**
     * Returns whether the consumer may be sent back now, and if so records the attempt.
     *
     * @param isUrgent whether the consumer can be missing records here, in which case the interval does not grow
     */
    synchronized boolean tryAcquire(boolean isUrgent, long now) {
        boolean isFirst = intervalNanos == 0;
        long elapsedNanos = now - sentAt;
        if (!isFirst && elapsedNanos < (isUrgent ? MIN_INTERVAL.toNanos() : intervalNanos)) {
            return false;
        }
        boolean isRepeated = !isFirst && !isUrgent && elapsedNanos < 2 * MAX_INTERVAL.toNanos();
        intervalNanos = isRepeated ? Math.min(2 * intervalNanos, MAX_INTERVAL.toNanos()) : MIN_INTERVAL.toNanos();
        sentAt = now;
        return true;
    }
}
