// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.upload;

import java.util.concurrent.Executor;
import java.util.concurrent.atomic.AtomicBoolean;

/** Raises the high watermark of a partition with durable acks, asynchronously and with at most one update queued. */
final class Acknowledger {
    private final Executor executor;
    private final Runnable update;
    private final AtomicBoolean isScheduled = new AtomicBoolean();
    private volatile boolean isOpen;
    private boolean isStopped;

    /** @param isOpen false to wait for the first stored section; see {@link WalPartition#withDurableAcks} */
    Acknowledger(Executor executor, Runnable update, boolean isOpen) {
        this.executor = executor;
        this.update = update;
        this.isOpen = isOpen;
    }

    /** @param isContiguous whether the upload has no gap below the end of the stored section */
    void stored(boolean isContiguous) {
        if (isContiguous) {
            isOpen = true;
        }
        schedule();
    }

    void schedule() {
        if (isOpen && isScheduled.compareAndSet(false, true)) {
            try {
                executor.execute(this::run);
            } catch (RuntimeException | Error e) {
                isScheduled.set(false); // Thread creation failed; let the next call retry.
                throw e;
            }
        }
    }

    private synchronized void run() {
        isScheduled.set(false);
        if (!isStopped) {
            update.run();
        }
    }

    /** Waits for an update in progress, and prevents further ones. */
    synchronized void stop() {
        isStopped = true;
    }
}
