// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.upload;

import java.time.Duration;

/**
 * Decides how many bytes of older records may be in flight. They share the daemon's queue with the new records, so each kind gets
 * bandwidth in proportion to its bytes in flight. The older records therefore take only what the new ones leave of one buffer. Not
 * thread-safe.
 */
final class BacklogWindow {
    /** The window always has this many reads, so that the older records make progress beside any load. */
    private static final int MIN_READS = 3;
    /** On a slow link, a new record waits behind everything in flight. So that is limited to what the link stores in this time. */
    private static final Duration MAX_QUEUE_TIME = Duration.ofMillis(500);
    private static final Duration SAMPLE_PERIOD = Duration.ofSeconds(1);

    private final long minBytes;
    private final long maxBytes;
    private long sampledAtNanos;
    private long sampledBytes;
    /** The bytes of both kinds that may be in flight. */
    private long linkBytes;

    /** @param storedBytes a counter of the bytes of both kinds that have been stored */
    BacklogWindow(UploadEngine.Limits limits, long nowNanos, long storedBytes) {
        maxBytes = limits.backlogBufferBytes();
        minBytes = Math.min(maxBytes, (long) MIN_READS * limits.readBytes());
        sampledAtNanos = nowNanos;
        sampledBytes = storedBytes;
    }

    /**
     * Returns the size of the window.
     *
     * @param tailBytes the bytes of new records that are in flight
     * @param isTailBehind whether the last scan has left new records unread
     */
    long bytes(long nowNanos, long storedBytes, long tailBytes, boolean isTailBehind) {
        long elapsedNanos = nowNanos - sampledAtNanos;
        if (elapsedNanos >= SAMPLE_PERIOD.toNanos()) {
            double share = (double) MAX_QUEUE_TIME.toNanos() / elapsedNanos;
            linkBytes = Math.min(maxBytes, (long) (share * (storedBytes - sampledBytes)));
            sampledAtNanos = nowNanos;
            sampledBytes = storedBytes;
        }
        return isTailBehind ? minBytes : Math.max(minBytes, linkBytes - tailBytes);
    }
}
