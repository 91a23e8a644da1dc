// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.upload;

import java.util.ArrayDeque;
import java.util.ArrayList;
import java.util.Deque;
import java.util.List;
import java.util.Queue;
import java.util.concurrent.locks.LockSupport;
import java.util.function.LongUnaryOperator;

/**
 * A bounded queue of sections for the combiners. One offer wakes one combiner. Replicated and RF=1 sections are never
 * taken together, because they go to separate objects. Thread-safe.
 */
final class SectionQueue {
    private final int max;
    private final Queue<WalSection> replicated = new ArrayDeque<>();
    private final Queue<WalSection> unreplicated = new ArrayDeque<>();
    /** Which kind was taken last. */
    private boolean lastReplicated;
    /** Waiting combiners, woken in LIFO order for CPU cache locality. */
    private final Deque<Thread> idle = new ArrayDeque<>();

    /** Sections that are queued or being uploaded. */
    private int inFlight;
    private long queuedBytes;

    SectionQueue(int max) {
        this.max = max;
    }

    /** Adds the longest prefix that fits and returns its length. */
    synchronized int offer(List<WalSection> sections) {
        int fit = Math.min(sections.size(), max - waiting());
        for (WalSection section : sections.subList(0, fit)) {
            (section.partition().replicated() ? replicated : unreplicated).add(section);
            queuedBytes += section.sizeInBytes();
        }
        inFlight += fit;
        if (fit > 0) {
            LockSupport.unpark(idle.pollLast());
        }
        return fit;
    }

    /**
     * Blocks until sections are queued, and takes at least one.
     *
     * @param maxBytes returns how many bytes to take, given those of all queued sections
     */
    List<WalSection> take(LongUnaryOperator maxBytes) throws InterruptedException {
        while (true) {
            synchronized (this) {
                idle.remove(Thread.currentThread()); // Still listed after a spurious wakeup.
                if (waiting() > 0) {
                    return first(maxBytes.applyAsLong(queuedBytes));
                }
                if (Thread.interrupted()) {
                    throw new InterruptedException();
                }
                idle.add(Thread.currentThread());
            }
            LockSupport.park(this);
        }
    }

    private int waiting() {
        return replicated.size() + unreplicated.size();
    }

    private List<WalSection> first(long maxBytes) {
        // Alternate, so that neither kind starves.
        lastReplicated = unreplicated.isEmpty() || !lastReplicated && !replicated.isEmpty();
        Queue<WalSection> waiting = lastReplicated ? replicated : unreplicated;
        List<WalSection> taken = new ArrayList<>();
        long bytes = 0;
        for (WalSection next = waiting.peek();
                next != null && (taken.isEmpty() || bytes + next.sizeInBytes() <= maxBytes);
                next = waiting.peek()) {
            taken.add(waiting.poll());
            bytes += next.sizeInBytes();
        }
        queuedBytes -= bytes;
        if (waiting() > 0) {
            LockSupport.unpark(idle.pollLast()); // The offer woke only this thread.
        }
        return taken;
    }

    /** Counts sections as uploaded or abandoned. Returns true if none remain in flight. */
    synchronized boolean finished(int sections) {
        inFlight -= sections;
        return inFlight == 0;
    }

    synchronized boolean hasCapacity() {
        return waiting() < max;
    }
}
