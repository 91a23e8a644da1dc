// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.upload;

import java.time.Duration;
import java.util.Set;
import java.util.concurrent.atomic.AtomicReference;
import java.util.concurrent.locks.LockSupport;

/**
 * Passes the partitions that have new records from the appending threads, which never block, to the single scanner
 * thread. It also implements the scanner's wait. {@link UploadCursor#markDirty} suppresses duplicates.
 *
 * <p>The partitions form a stack that is linked through their cursors. Adding a partition therefore allocates nothing, and a full heap
 * cannot lose an append's notification.
 */
public final class DirtyPartitions {
    private final AtomicReference<UploadCursor> top = new AtomicReference<>();
    /** The scanner's thread while it is in {@link #await}, and otherwise null. */
    private volatile Thread waitingThread;
    private volatile boolean isWakeRequested;

    void add(UploadCursor partition) {
        do {
            partition.nextDirty = top.get();
        } while (!top.compareAndSet(partition.nextDirty, partition));
        LockSupport.unpark(waitingThread);
    }

    /** Moves the dirty partitions to a set. Only one thread may call it. */
    public void drainTo(Set<UploadCursor> partitions) {
        for (UploadCursor partition = top.get(); partition != null; partition = top.get()) {
            partitions.add(partition); // If this throws, the partition stays on the stack.
            if (top.compareAndSet(partition, partition.nextDirty)) {
                partition.nextDirty = null;
                partition.clearDirty();
            }
        }
    }

    public boolean isEmpty() {
        return top.get() == null;
    }

    /** Requests a scan, even if no partition is dirty. */
    public void wake() {
        isWakeRequested = true;
        LockSupport.unpark(waitingThread);
    }

    /** Waits for a dirty partition, for {@link #wake}, or for the timeout. It may return spuriously. */
    void await(Duration timeout) {
        waitingThread = Thread.currentThread();
        if (top.get() == null && !isWakeRequested) {
            LockSupport.parkNanos(this, timeout.toNanos());
        }
        waitingThread = null;
        // The caller checks for work after this reset, so it cannot miss a request.
        isWakeRequested = false;
    }
}
