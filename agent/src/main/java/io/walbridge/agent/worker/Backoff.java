// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.worker;

import java.time.Duration;

/**
 * An exponential backoff: the delay starts at {@code initial} and doubles up to {@code max}. Kafka's ExponentialBackoff
 * cannot be used because its package differs between the supported versions.
 */
public record Backoff(Duration initial, Duration max) {
    /** Returns the delay after the given number of consecutive failures, counted from 1. */
    public Duration delay(int failures) {
        // A double becomes infinite instead of overflowing, however many failures there are.
        double unlimitedMs = initial.toMillis() * Math.pow(2, failures - 1);
        return Duration.ofMillis((long) Math.min(unlimitedMs, max.toMillis()));
    }
}
