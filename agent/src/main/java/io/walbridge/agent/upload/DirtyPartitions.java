// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.upload;

import java.time.Duration;
import java.util.Collection;
import java.util.Queue;
import java.util.concurrent.ConcurrentLinkedQueue;
import java.util.concurrent.locks.LockSupport;

/**
 * Passes the partitions that have new records from the appending threads, which never block, to the single scanner
 * thread. It also implements the scanner's wait. {@link UploadCursor#markDirty} suppresses duplicates.
 */
public final class DirtyPartitions {
    private final Queue<UploadCursor> dirty = new ConcurrentLinkedQueue<>();
    /** The scanner's thread while it is in {@link #await}, and otherwise null. */
    private volatile Thread waitingThread;
    private volatile boolean isWakeRequested;

    void add(UploadCursor partition) {
        dirty.add(partition);
        LockSupport.unpark(waitingThread);
    }

    /** Moves the dirty partitions to a collection. */
    public void drainTo(Collection<UploadCursor> partitions) {
        for (UploadCursor partition = dirty.poll(); partition != null; partition = dirty.poll()) {
            partition.clearDirty();
            partitions.add(partition);
        }
    }

    /** Requests a scan, even if no partition is dirty. */
    public void wake() {
        isWakeRequested = true;
        LockSupport.unpark(waitingThread);
    }

    /** Waits for a dirty partition, for {@link #wake}, or for the timeout. It may return spuriously. */
    void await(Duration timeout) {
        waitingThread = Thread.currentThread();
        if (dirty.isEmpty() && !isWakeRequested) {
            LockSupport.parkNanos(this, timeout.toNanos());
        }
        waitingThread = null;
        // The caller checks for work after this reset, so it cannot miss a request.
        isWakeRequested = false;
    }
}
