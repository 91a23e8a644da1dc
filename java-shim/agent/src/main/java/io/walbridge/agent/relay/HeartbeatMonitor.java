// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.relay;

import java.time.Duration;

/** Detects missed heartbeats of the daemon. Timestamps are System.nanoTime values. */
final class HeartbeatMonitor {
    /** Also applies if the daemon sends no timeout. */
    static final Duration MIN_TIMEOUT = Duration.ofMillis(300);
    /** A check that is delayed by more than this indicates a JVM pause, and restarts the timeout. */
    static final Duration PAUSE_THRESHOLD = Duration.ofMillis(100);

    private volatile long lastHeartbeat;
    private volatile long timeoutNanos = MIN_TIMEOUT.toNanos();
    private long monitoringSince;

    HeartbeatMonitor(long now) {
        lastHeartbeat = now;
        monitoringSince = now;
    }

    /** Records a heartbeat and the timeout for the next one. */
    void record(long now, Duration timeout) {
        timeoutNanos = Math.max(timeout.toNanos(), MIN_TIMEOUT.toNanos());
        lastHeartbeat = now;
    }

    /** Returns the time until the timeout, which is negative once it has passed. */
    long nanosLeft(long now) {
        return timeoutNanos - Math.min(now - lastHeartbeat, now - monitoringSince);
    }

    /**
     * Must be called by a single thread, at the latest after {@link #nanosLeft}.
     *
     * @param due when this check was scheduled
     */
    boolean isExpired(long due, long now) {
        if (now - due > PAUSE_THRESHOLD.toNanos()) {
            monitoringSince = now;
        }
        return nanosLeft(now) <= 0;
    }
}
