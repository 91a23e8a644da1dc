// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.selector;

import java.time.Duration;

/**
 * Decides when a leader may redirect one consumer of one partition. Thread-safe; times are values of System.nanoTime.
 *
 * <p>A response with a redirect carries no records. A consumer that ignores the redirect, or cannot reach the follower, would
 * therefore starve if every response were a redirect. So after each failed redirect, the leader serves the consumer itself for a
 * period, the <em>hold</em>, which doubles with each failure.
 *
 * <p>The leader learns the outcome of a redirect when the consumer fetches from it again. The consumer has <em>starved</em> if it is
 * still at the same offset although the partition has records for it.
 */
final class RedirectBackoff {
    static final Duration MIN_HOLD = Duration.ofSeconds(1);
    static final Duration MAX_HOLD = Duration.ofMinutes(5);
    /** How long a follower must have been healthy again before the consumer is redirected to it. */
    static final Duration RECOVERY = Duration.ofSeconds(10);

    /** A consumer without a rack that comes back sooner than this has not kept its replica. */
    private static final Duration MIN_STAY = Duration.ofSeconds(3);
    /** A consumer that comes back later than this was paused or idle, because the libraries' request timeouts are shorter. */
    private static final Duration MAX_STARVATION = Duration.ofMinutes(2);
    /** The hold is at least this many times as long as the consumer has starved, up to {@link #MAX_HOLD}. */
    private static final int STARVATION_FACTOR = 10;
    /** After this many consecutive failed redirects, the status reports the consumer. */
    private static final int PERSISTENT_FAILURES = 3;

    /** Whether the consumer sends {@code client.rack}, with which it has opted in to redirects. */
    private final boolean hasRack;
    private long holdNanos = MIN_HOLD.toNanos();
    private long heldUntil;
    /** The time from which the followers in the consumer's zone count as recovered. */
    private long recoveredAt;
    private int consecutiveFailures;
    /** The redirect whose outcome is not known yet, or null. */
    private Redirect pendingRedirect;

    /** @param offset the consumer's fetch offset when it was redirected */
    private record Redirect(long at, long offset) {}

    /** A consumer without a rack starts with a hold, so that it makes progress even if it reconnects for every fetch. */
    RedirectBackoff(boolean hasRack, long now) {
        this.hasRack = hasRack;
        heldUntil = hasRack ? now : now + holdNanos;
        recoveredAt = now;
    }

    /**
     * Records a fetch at the leader, and returns whether the leader may redirect the consumer now.
     *
     * @param hasRecords whether the leader can return records for this offset
     */
    synchronized boolean onFetch(long offset, boolean hasRecords, long now) {
        if (pendingRedirect != null) {
            evaluateRedirect(offset, hasRecords, now);
        }
        return now - heldUntil >= 0;
    }

    /** Sets the next hold, now that the consumer has come back after a redirect. */
    private void evaluateRedirect(long offset, boolean hasRecords, long now) {
        long awayNanos = now - pendingRedirect.at;
        boolean hasStarved = hasRecords && offset == pendingRedirect.offset && awayNanos < MAX_STARVATION.toNanos();
        if (hasRack && hasStarved && awayNanos < MIN_HOLD.toNanos()) {
            return; // The follower may not have known the high watermark yet, so the outcome remains open.
        }
        pendingRedirect = null;

        // An early return is no failure for a consumer with a rack. kafka-python 3 comes back after every response, and Kafka's own
        // selector would redirect it each time.
        boolean hasReturnedEarly = !hasRack && awayNanos < MIN_STAY.toNanos();
        if (hasStarved || hasReturnedEarly) {
            long starvedNanos = hasStarved ? awayNanos : 0;
            recordFailure(starvedNanos, now);
        } else {
            recordSuccess(now);
        }
    }

    private void recordFailure(long starvedNanos, long now) {
        consecutiveFailures++;
        long wantedNanos = Math.max(2 * holdNanos, STARVATION_FACTOR * starvedNanos);
        holdNanos = Math.min(wantedNanos, MAX_HOLD.toNanos());
        heldUntil = now + holdNanos;
    }

    /** Returns to the hold of a new consumer. */
    private void recordSuccess(long now) {
        consecutiveFailures = 0;
        holdNanos = MIN_HOLD.toNanos();
        heldUntil = hasRack ? now : now + holdNanos;
    }

    /** Records a redirect. If an earlier redirect is still open, the starvation counts from that earlier redirect. */
    synchronized void onRedirect(long offset, long now) {
        if (pendingRedirect == null) {
            pendingRedirect = new Redirect(now, offset);
        }
    }

    /** Records that the consumer's zone has followers, but that none of them is healthy. */
    synchronized void onUnhealthyFollowers(long now) {
        recoveredAt = now + RECOVERY.toNanos();
    }

    synchronized boolean hasFollowerRecovered(long now) {
        return now - recoveredAt >= 0;
    }

    /** Records that the leader has not redirected the consumer, and delays the next attempt. */
    synchronized void postpone(long now) {
        pendingRedirect = null;
        heldUntil = now + MIN_HOLD.toNanos();
    }

    /** Whether so many consecutive redirects have failed that the consumer is the likely cause. */
    synchronized boolean ignoresRedirects() {
        return consecutiveFailures >= PERSISTENT_FAILURES;
    }
}
