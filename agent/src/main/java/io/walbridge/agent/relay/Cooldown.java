// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.relay;

import io.walbridge.agent.worker.Backoff;

import java.math.BigDecimal;
import java.time.Duration;

/**
 * A period after a relay failure during which a follower fetches all topics from one leader directly. Each cooldown is longer than
 * the previous one, until a minute has passed without a failure.
 *
 * @param reason one of the {@link Reasons}
 * @param cause describes the failure to the operator
 * @param failures counts the consecutive cooldowns, including this one
 * @param endsAt a value of System.nanoTime
 */
record Cooldown(String reason, String cause, int failures, Duration length, long endsAt) {
    private static final Duration RESET_AFTER = Duration.ofMinutes(1);

    /**
     * Returns the cooldown that applies after a failure. One fault makes several fetchers fail, so a cooldown that is still active
     * is returned unchanged.
     *
     * @param previous null before the first failure
     */
    static Cooldown after(Cooldown previous, Backoff backoff, String reason, String cause, long now) {
        if (previous != null && previous.isActive(now)) {
            return previous;
        }
        boolean startsOver = previous == null || now - previous.endsAt >= RESET_AFTER.toNanos();
        int failures = startsOver ? 1 : previous.failures + 1;
        Duration length = backoff.delay(failures);
        return new Cooldown(reason, cause, failures, length, now + length.toNanos());
    }

    boolean isActive(long now) {
        return now - endsAt < 0;
    }

    /** Returns the text that the leader's status shows for this follower. */
    String describe() {
        return "fallback with a " + formatSeconds() + " s cooldown: " + cause;
    }

    /** Formats the length in seconds, such as "60" or "0.25". */
    String formatSeconds() {
        BigDecimal seconds = BigDecimal.valueOf(length.toMillis()).movePointLeft(3);
        return seconds.stripTrailingZeros().toPlainString();
    }
}
