// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.selector;

import java.time.Duration;

/**
 * Limits how often a follower sends back one consumer of one partition. Thread-safe; times are values of System.nanoTime.
 *
 * <p>A consumer can ignore the response, and a leader with other settings can redirect the consumer again at once. The follower
 * therefore serves the consumer between two attempts, so that the consumer neither starves nor spins.
 */
final class SendBackBackoff {
    static final Duration MIN_INTERVAL = Duration.ofSeconds(1);
    static final Duration MAX_INTERVAL = Duration.ofMinutes(1);
    /** After this long without an attempt, the interval starts again at its minimum. */
    static final Duration RESET_AFTER = MAX_INTERVAL.multipliedBy(2);

    /** The time from the latest attempt until the next one that is not urgent, or 0 before the first attempt. */
    private long intervalNanos;
    private long attemptedAt;

    /**
     * Returns whether the consumer may be sent back now, and if so records the attempt.
     *
     * @param isUrgent whether the consumer can be missing records on this follower, in which case the interval does not grow
     */
    synchronized boolean tryAcquire(boolean isUrgent, long now) {
        boolean isFirst = intervalNanos == 0;
        long elapsedNanos = now - attemptedAt;
        long requiredNanos = isUrgent ? MIN_INTERVAL.toNanos() : intervalNanos;
        if (!isFirst && elapsedNanos < requiredNanos) {
            return false;
        }
        boolean startsOver = isFirst || isUrgent || elapsedNanos >= RESET_AFTER.toNanos();
        if (startsOver) {
            intervalNanos = MIN_INTERVAL.toNanos();
        } else {
            intervalNanos = Math.min(2 * intervalNanos, MAX_INTERVAL.toNanos());
        }
        attemptedAt = now;
        return true;
    }
}
