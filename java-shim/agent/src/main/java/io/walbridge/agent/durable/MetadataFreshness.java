// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.durable;

import java.time.Duration;

/**
 * Tells whether the broker's metadata is current. By default the controller writes a record at least every 500 ms
 * (metadata.max.idle.interval.ms), so a longer silence means that the broker may have missed elections. Thread-safe; times are
 * those of System.nanoTime.
 */
final class MetadataFreshness {
    /** Another broker needs longer to take a partition over, recover it and store records. */
    static final Duration MAX_GAP = Duration.ofSeconds(2);

    private long updatedAt;
    /** The first update after the latest gap. */
    private long steadySince;

    MetadataFreshness(long now) {
        updatedAt = now;
        steadySince = now;
    }

    synchronized void onUpdate(long now) {
        if (now - updatedAt > MAX_GAP.toNanos()) {
            steadySince = now;
        }
        updatedAt = now;
    }

    /** The first updates after a gap can be old ones, so the updates must have been steady for a while. */
    synchronized boolean isCurrent(long now) {
        return now - updatedAt <= MAX_GAP.toNanos() && updatedAt - steadySince >= MAX_GAP.toNanos();
    }
}
