// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.upload;

import java.time.Duration;
import java.util.Collection;
import java.util.Queue;
import java.util.concurrent.ConcurrentLinkedQueue;
import java.util.concurrent.locks.LockSupport;

/**
 * Passes partitions with new records from the appending threads, which never block, to the single scanner thread.
 * {@link WalPartition#markDirty} suppresses duplicates.
 */
final class GrownPartitions {
    private final Queue<WalPartition> grown = new ConcurrentLinkedQueue<>();
    /** When the first partition was added, in Unix milliseconds, or 0. */
    private volatile long since;
    private volatile Thread waiting;
    private volatile boolean woken;
    private volatile Thread lingering;
    /** Whether no partition was dirty when the last upload completed. */
    private volatile boolean quiet;

    void add(WalPartition partition) {
        if (since == 0) {
            since = System.currentTimeMillis();
        }
        grown.add(partition);
        LockSupport.unpark(waiting);
    }

    /** Drains the partitions and returns when the first was added, in Unix milliseconds. */
    long drainTo(Collection<WalPartition> partitions) {
        quiet = false;
        long first = since == 0 ? System.currentTimeMillis() : since;
        since = 0;
        for (WalPartition partition = grown.poll(); partition != null; partition = grown.poll()) {
            partition.growthSeen();
            partitions.add(partition);
        }
        return first;
    }

    /** Makes the current or next {@link #await} return. */
    void wake() {
        woken = true;
        LockSupport.unpark(waiting);
    }

    /**
     * Called when no upload is in flight. Ends the linger if no partition is dirty, so the next append is not delayed.
     */
    void allStored() {
        if (grown.isEmpty()) {
            quiet = true;
            LockSupport.unpark(lingering);
        }
    }

    /** Waits for more appends to batch, unless the upload is idle. */
    void linger(Duration time) {
        long end = System.nanoTime() + time.toNanos();
        lingering = Thread.currentThread();
        for (long left = time.toNanos(); left > 0 && !quiet; left = end - System.nanoTime()) {
            LockSupport.parkNanos(this, left);
        }
        lingering = null;
    }

    /** Waits for a dirty partition, {@link #wake} or the timeout. May return spuriously. */
    void await(Duration atMost) {
        waiting = Thread.currentThread();
        if (grown.isEmpty() && !woken) {
            LockSupport.parkNanos(this, atMost.toNanos());
        }
        waiting = null;
        woken = false; // Reset before the caller checks for work.
    }
}
