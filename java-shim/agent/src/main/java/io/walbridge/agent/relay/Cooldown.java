// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.relay;

import io.walbridge.agent.worker.Backoff;

import java.math.BigDecimal;
import java.time.Duration;

/**
 * A period after a relay failure during which all fetches from one leader are direct. Its length follows a backoff
 * that resets after a minute without failures. Timestamps are System.nanoTime values.
 */
record Cooldown(String reason, String cause, int failures, Duration length, long endsAt) {
    private static final Duration RESET_AFTER = Duration.ofMinutes(1);

    /**
     * Returns the cooldown after a failure. One fault fails several fetchers, so an active cooldown is not extended.
     *
     * @param previous null before the first failure
     */
    static Cooldown after(Cooldown previous, Backoff backoff, String reason, String cause, long now) {
        if (previous != null && previous.isActive(now)) {
            return previous;
        }
        boolean reset = previous == null || now - previous.endsAt >= RESET_AFTER.toNanos();
        int failures = reset ? 1 : previous.failures + 1;
        Duration length = backoff.delay(failures);
        return new Cooldown(reason, cause, failures, length, now + length.toNanos());
    }

    boolean isActive(long now) {
        return now - endsAt < 0;
    }

    String describe() {
        return "fallback with a " + seconds() + " s cooldown: " + cause;
    }

    /** Formats the length in seconds, such as "60" or "0.25". */
    String seconds() {
        return BigDecimal.valueOf(length.toMillis(), 3).stripTrailingZeros().toPlainString();
    }
}
