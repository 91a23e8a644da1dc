// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.durable;

import java.time.Duration;

/**
 * Determines whether the broker's metadata is current. By default, the controller writes a record at least every 500 ms
 * (metadata.max.idle.interval.ms), so a longer gap between updates means that the broker may have missed elections.
 * Thread-safe. All times are those of System.nanoTime.
 */
final class MetadataFreshness {
    /** The longest harmless gap. Another broker needs more time to take over a partition, recover it and store records. */
    static final Duration MAX_GAP = Duration.ofSeconds(2);

    private long lastUpdateNanos;
    /** The time of the first update after the latest gap. */
    private long steadySinceNanos;

    MetadataFreshness(long nowNanos) {
        lastUpdateNanos = nowNanos;
        steadySinceNanos = nowNanos;
    }

    synchronized void onUpdate(long nowNanos) {
        if (nowNanos - lastUpdateNanos > MAX_GAP.toNanos()) {
            steadySinceNanos = nowNanos;
        }
        lastUpdateNanos = nowNanos;
    }

    synchronized boolean isCurrent(long nowNanos) {
        boolean hasRecentUpdate = nowNanos - lastUpdateNanos <= MAX_GAP.toNanos();
        // The first updates after a gap can be old ones, so the updates must also have been steady for a while.
        boolean isSteady = lastUpdateNanos - steadySinceNanos >= MAX_GAP.toNanos();
        return hasRecentUpdate && isSteady;
    }
}
