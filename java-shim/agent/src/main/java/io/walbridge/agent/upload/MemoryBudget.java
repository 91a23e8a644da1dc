// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.upload;

import java.util.concurrent.atomic.AtomicLong;

/** Limits the bytes that are read from the logs but not yet uploaded. Thread-safe. */
final class MemoryBudget {
    private final long max;
    private final AtomicLong held = new AtomicLong();

    MemoryBudget(long max) {
        this.max = max;
    }

    boolean tryReserve(long bytes) {
        long now;
        do {
            now = held.get();
            if (now + bytes > max) {
                return false;
            }
        } while (!held.compareAndSet(now, now + bytes));
        return true;
    }

    /** Corrects an estimated reservation. Batches are never split, so each reader may exceed the limit by one batch. */
    void adjust(long bytes) {
        held.addAndGet(bytes);
    }

    void release(long bytes) {
        held.addAndGet(-bytes);
    }

    long held() {
        return held.get();
    }

    boolean hasCapacity(long bytes) {
        return held.get() + bytes <= max;
    }
}
