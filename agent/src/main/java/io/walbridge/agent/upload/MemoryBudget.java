// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.upload;

import java.util.concurrent.atomic.AtomicLong;

/** Limits the bytes that have been read from the logs but are not yet uploaded. Thread-safe. */
final class MemoryBudget {
    private volatile long maxBytes;
    private final AtomicLong reservedBytes = new AtomicLong();

    MemoryBudget(long maxBytes) {
        this.maxBytes = maxBytes;
    }

    /** Changes the limit. Existing reservations may exceed the new one. */
    void resize(long bytes) {
        maxBytes = bytes;
    }

    /** Reserves the bytes and returns true, unless they would exceed the limit. */
    boolean tryReserve(long bytes) {
        while (true) {
            long before = reservedBytes.get();
            if (before + bytes > maxBytes) {
                return false;
            }
            if (reservedBytes.compareAndSet(before, before + bytes)) {
                return true;
            }
        }
    }

    /**
     * Corrects a reservation by the difference between the actual size of a read and its estimate. Batches are never
     * split, so each reader may exceed the limit by one batch.
     */
    void adjust(long differenceBytes) {
        reservedBytes.addAndGet(differenceBytes);
    }

    void release(long bytes) {
        reservedBytes.addAndGet(-bytes);
    }

    long reservedBytes() {
        return reservedBytes.get();
    }

    boolean hasCapacity(long bytes) {
        return reservedBytes.get() + bytes <= maxBytes;
    }
}
