// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.accounting;

import java.util.concurrent.atomic.AtomicLongArray;

/**
 * Finds the batches that a producer with {@code linger.ms=100} and the default {@code batch.size} would have appended to their
 * predecessors. A <em>stream</em> is the traffic of one connection to one partition. For each stream, the model tracks the batch that
 * such a producer would still have open.
 *
 * <p>The streams share a table of fixed size, which needs neither a lock nor an allocation. A collision closes the open batch, so the
 * result errs on the low side. Thread-safe.
 */
final class LingerModel {
    static final int LINGER_MILLIS = 100;
    /** The default of {@code batch.size}. */
    static final int BATCH_BYTES = 16 << 10;

    private static final int SLOT_BITS = 14;
    private static final int SLOTS = 1 << SLOT_BITS;
    /** 2^64 divided by the golden ratio. Multiplying by it spreads similar values over the high bits (Fibonacci hashing). */
    private static final long HASH_MULTIPLIER = 0x9E3779B97F4A7C15L;

    // An open batch is one long. Bits 48 to 63 are a fingerprint of its stream, bits 32 to 47 are its size in bytes, and bits 0 to 31
    // are the low bits of its start time in milliseconds.
    private static final int FINGERPRINT_SHIFT = 48;
    private static final int SIZE_SHIFT = 32;
    private static final long SIZE_MASK = 0xffff;
    private static final long START_TIME_MASK = 0xffffffffL;

    private final AtomicLongArray openBatches = new AtomicLongArray(SLOTS);

    /** Records a batch, and returns whether it would have been merged into its stream's open batch. */
    boolean add(int streamHash, int bytes, long nowMillis) {
        if (bytes >= BATCH_BYTES) {
            return false;
        }
        // The highest bits of the hash are the fingerprint, and the bits below them choose the slot.
        long hash = streamHash * HASH_MULTIPLIER;
        long fingerprint = hash >>> FINGERPRINT_SHIFT;
        int slot = (int) (hash >>> (FINGERPRINT_SHIFT - SLOT_BITS)) & (SLOTS - 1);

        long openBatch = openBatches.get(slot);
        boolean isSameStream = (openBatch >>> FINGERPRINT_SHIFT) == fingerprint;
        long openBytes = (openBatch >>> SIZE_SHIFT) & SIZE_MASK;
        int startMillis = (int) openBatch;
        int ageMillis = (int) nowMillis - startMillis; // The difference is correct even if the 32 bits have wrapped around.
        boolean isLingering = ageMillis >= 0 && ageMillis < LINGER_MILLIS;

        if (isSameStream && isLingering && openBytes + bytes <= BATCH_BYTES) {
            openBatches.set(slot, pack(fingerprint, openBytes + bytes, startMillis));
            return true;
        }
        openBatches.set(slot, pack(fingerprint, bytes, nowMillis));
        return false;
    }

    private static long pack(long fingerprint, long bytes, long startMillis) {
        return (fingerprint << FINGERPRINT_SHIFT) | (bytes << SIZE_SHIFT) | (startMillis & START_TIME_MASK);
    }
}
