// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.relay;

import java.time.Duration;

/** Detects missed heartbeats of the daemon. Timestamps are System.nanoTime values. */
final class Heartbeat {
    /** Also applies if the daemon sends no timeout. */
    static final Duration SILENCE = Duration.ofMillis(300);
    /** A check that is delayed by more than this indicates a JVM pause, and restarts the timeout. */
    static final Duration LATE = Duration.ofMillis(100);

    private volatile long beat;
    private volatile long patience = SILENCE.toNanos();
    private long listensSince;

    Heartbeat(long now) {
        beat = now;
        listensSince = now;
    }

    /** Records a heartbeat and the timeout for the next one. */
    void beats(long now, Duration silence) {
        patience = Math.max(silence.toNanos(), SILENCE.toNanos());
        beat = now;
    }

    /** Returns the time until the timeout, which is negative once it has passed. */
    long nanosLeft(long now) {
        return patience - Math.min(now - beat, now - listensSince);
    }

    /**
     * Must be called by a single thread, at the latest after {@link #nanosLeft}.
     *
     * @param due when this check was scheduled
     */
    boolean isSilent(long due, long now) {
        if (now - due > LATE.toNanos()) {
            listensSince = now;
        }
        return nanosLeft(now) <= 0;
    }
}
