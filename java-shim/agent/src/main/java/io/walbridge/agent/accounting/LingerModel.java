// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.accounting;

import java.util.concurrent.atomic.AtomicLongArray;

/**
 * Finds the batches that a producer with {@code linger.ms=100} and the default {@code batch.size} would have appended to
 * their predecessors. It tracks the open batch of each stream, which is one connection's traffic to one partition.
 *
 * <p>The streams share a fixed table. A collision closes the open batch, so the result errs on the low side. Thread-safe.
 */
final class LingerModel {
    static final int LINGER_MILLIS = 100;
    static final int BATCH_BYTES = 16 << 10;
    private static final int SLOTS = 1 << 14;

    /** Each slot has 16 bits of the stream's hash, 16 bits of size in bytes, and 32 bits of start time in milliseconds. */
    private final AtomicLongArray openBatches = new AtomicLongArray(SLOTS);

    /** Records a batch, and returns whether it would have been merged. */
    boolean add(int streamHash, int bytes, long nowMillis) {
        if (bytes >= BATCH_BYTES) {
            return false;
        }
        long mixed = streamHash * 0x9E3779B97F4A7C15L; // Fibonacci hashing spreads similar values over the high bits.
        int slot = (int) (mixed >>> 34) & (SLOTS - 1);
        long fingerprint = mixed >>> 48;

        long open = openBatches.get(slot);
        long openBytes = (open >>> 32) & 0xffff;
        int ageMillis = (int) nowMillis - (int) open;
        boolean isMerged = open >>> 48 == fingerprint && ageMillis >= 0 && ageMillis < LINGER_MILLIS
                && openBytes + bytes <= BATCH_BYTES;
        long size = (long) bytes << 32;
        openBatches.set(slot, isMerged ? open + size : fingerprint << 48 | size | (nowMillis & 0xffffffffL));
        return isMerged;
    }
}
