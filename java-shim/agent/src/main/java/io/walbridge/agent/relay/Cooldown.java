// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.relay;

import java.time.Duration;

/**
 * A period after a relay failure during which all fetches from one leader are direct. It starts at one second, doubles
 * with each failure up to a minute, and resets after a minute without failures. Times are those of System.nanoTime.
 */
record Cooldown(String cause, Duration length, long endsAt) {
    private static final Duration MIN = Duration.ofSeconds(1);
    private static final Duration MAX = Duration.ofSeconds(60);
    private static final Duration RESET_AFTER = Duration.ofMinutes(1);

    /**
     * Returns the cooldown after a failure. One fault fails several fetchers, so an active cooldown is not extended.
     *
     * @param previous null before the first failure
     */
    static Cooldown after(Cooldown previous, String cause, long now) {
        if (previous != null && previous.isActive(now)) {
            return previous;
        }
        boolean reset = previous == null || now - previous.endsAt >= RESET_AFTER.toNanos();
        long nanos = reset ? MIN.toNanos() : Math.min(2 * previous.length.toNanos(), MAX.toNanos());
        return new Cooldown(cause, Duration.ofNanos(nanos), now + nanos);
    }

    boolean isActive(long now) {
        return now - endsAt < 0;
    }

    String describe() {
        return "fallback for " + length.toSeconds() + " s: " + cause;
    }
}
