// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.selector;

import java.time.Duration;

/**
 * Decides when a leader may redirect one consumer of one partition. Thread-safe; times are those of System.nanoTime.
 *
 * <p>A redirect carries no records. A consumer that ignores it, or cannot reach the follower, would starve if it were
 * repeated. So after each failed redirect, the leader serves the consumer itself for a period, the hold, which doubles.
 */
final class RedirectBackoff {
    static final Duration MIN_HOLD = Duration.ofSeconds(1);
    static final Duration MAX_HOLD = Duration.ofMinutes(5);
    /** How long a follower must be healthy again before the consumer returns to it. */
    static final Duration RECOVERY = Duration.ofSeconds(10);

    /** A consumer without a rack that comes back sooner has not kept its replica. */
    private static final Duration MIN_STAY = Duration.ofSeconds(3);
    /** A consumer that comes back later was paused or idle, because the libraries' request timeouts are shorter. */
    private static final Duration MAX_STARVATION = Duration.ofMinutes(2);
    /** The hold is at least this many times as long as the consumer has starved. */
    private static final int STARVATION_FACTOR = 10;
    private static final int PERSISTENT_FAILURES = 3;

    private final boolean hasRack;
    private long holdNanos = MIN_HOLD.toNanos();
    private long heldUntil;
    private long recoveredAt;
    private int failures;
    /** The redirect whose outcome is not known yet, or null. */
    private Redirect pending;

    private record Redirect(long at, long offset) {}

    /** A consumer without a rack starts with a hold, so that it makes progress even if it reconnects for every fetch. */
    RedirectBackoff(boolean hasRack, long now) {
        this.hasRack = hasRack;
        heldUntil = hasRack ? now : now + holdNanos;
        recoveredAt = now;
    }

    /**
     * Records a fetch at the leader, and returns whether the leader should look for a follower now.
     *
     * @param hasRecords whether the leader can return records for this offset
     */
    synchronized boolean onFetch(long offset, boolean hasRecords, long now) {
        if (pending != null) {
            evaluateReturn(offset, hasRecords, now);
        }
        return now - heldUntil >= 0;
    }

    private void evaluateReturn(long offset, boolean hasRecords, long now) {
        long awayNanos = now - pending.at;
        boolean hasStarved = hasRecords && offset == pending.offset && awayNanos < MAX_STARVATION.toNanos();
        if (hasRack && hasStarved && awayNanos < MIN_HOLD.toNanos()) {
            return; // The follower may not have known the high watermark yet.
        }
        pending = null;
        // kafka-python 3 comes back after every response. With a rack, Kafka's own selector would redirect it each time.
        boolean hasFailed = hasStarved || (!hasRack && awayNanos < MIN_STAY.toNanos());
        if (hasFailed) {
            failures++;
            long starvedNanos = hasStarved ? awayNanos : 0;
            holdNanos = Math.min(Math.max(2 * holdNanos, STARVATION_FACTOR * starvedNanos), MAX_HOLD.toNanos());
        } else {
            failures = 0;
            holdNanos = MIN_HOLD.toNanos();
        }
        heldUntil = hasFailed || !hasRack ? now + holdNanos : now;
    }

    synchronized void onRedirect(long offset, long now) {
        if (pending == null) {
            pending = new Redirect(now, offset);
        }
    }

    /** Records that the consumer's zone has followers, but that none is healthy. */
    synchronized void onUnhealthyFollowers(long now) {
        recoveredAt = now + RECOVERY.toNanos();
    }

    synchronized boolean hasFollowerRecovered(long now) {
        return now - recoveredAt >= 0;
    }

    /** Records that the leader has not redirected the consumer, and delays the next attempt. */
    synchronized void postpone(long now) {
        pending = null;
        heldUntil = now + MIN_HOLD.toNanos();
    }

    /** Whether so many consecutive redirects have failed that the consumer is the likely cause. */
    synchronized boolean ignoresRedirects() {
        return failures >= PERSISTENT_FAILURES;
    }
}
