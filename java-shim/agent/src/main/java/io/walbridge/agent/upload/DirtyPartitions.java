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
final class DirtyPartitions {
    private final Queue<WalPartition> dirty = new ConcurrentLinkedQueue<>();
    /** When the first partition was added, in Unix milliseconds, or 0. */
    private volatile long since;
    private volatile Thread waiting;
    private volatile boolean woken;
    private volatile Thread lingering;
    /** Whether no partition was dirty when the last upload completed. */
    private volatile boolean idle;

    void add(WalPartition partition) {
        if (since == 0) {
            since = System.currentTimeMillis();
        }
        dirty.add(partition);
        LockSupport.unpark(waiting);
    }

    /** Drains the partitions and returns when the first was added, in Unix milliseconds. */
    long drainTo(Collection<WalPartition> partitions) {
        idle = false;
        long first = since == 0 ? System.currentTimeMillis() : since;
        since = 0;
        for (WalPartition partition = dirty.poll(); partition != null; partition = dirty.poll()) {
            partition.clearDirty();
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
    void onUploadsDrained() {
        if (dirty.isEmpty()) {
            idle = true;
            LockSupport.unpark(lingering);
        }
    }

    /** Waits for more appends to batch, unless the upload is idle. */
    void linger(Duration time) {
        long end = System.nanoTime() + time.toNanos();
        lingering = Thread.currentThread();
        for (long left = time.toNanos(); left > 0 && !idle; left = end - System.nanoTime()) {
            LockSupport.parkNanos(this, left);
        }
        lingering = null;
    }

    /** Waits for a dirty partition, {@link #wake} or the timeout. May return spuriously. */
    void await(Duration timeout) {
        waiting = Thread.currentThread();
        if (dirty.isEmpty() && !woken) {
            LockSupport.parkNanos(this, timeout.toNanos());
        }
        waiting = null;
        woken = false; // Reset before the caller checks for work.
    }
}
