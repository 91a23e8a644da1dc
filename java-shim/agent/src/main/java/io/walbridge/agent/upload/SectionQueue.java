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
 * The bounded queue between the tasks that read Kafka's logs ({@link RLMWalTask}) and the combiners, which upload what those
 * tasks have read ({@link RLMWalCombinerTask}). Each element is a section: a run of record batches of one partition.
 *
 * <p>The sections for which clients wait are kept apart, so that they do not queue behind a backlog. Thread-safe.
 */
final class SectionQueue {
    private final int capacity;
    private final Queue<PendingSection> background = new ArrayDeque<>();
    private final Queue<PendingSection> awaited = new ArrayDeque<>();
    /** The queues take turns, so that none starves. The first one is next. */
    private final Queue<Queue<PendingSection>> turns = new ArrayDeque<>(List.of(background, awaited));
    /** The combiners that wait for sections. The latest arrival is woken first, because its CPU cache is still warm. */
    private final Deque<Thread> idleCombiners = new ArrayDeque<>();
    /** The number of sections that are queued or being uploaded. */
    private int unfinishedSections;
    private long queuedBytes;

    /** @param capacity the maximum number of queued sections */
    SectionQueue(int capacity) {
        this.capacity = capacity;
    }

    /** Adds the leading sections that fit, wakes one combiner, and returns the number of sections that were added. */
    synchronized int offer(List<PendingSection> sections) {
        int accepted = Math.min(sections.size(), capacity - size());
        for (PendingSection section : sections.subList(0, accepted)) {
            queueOf(section.partition()).add(section);
            queuedBytes += section.sizeInBytes();
        }
        unfinishedSections += accepted;
        if (accepted > 0) {
            wakeOneCombiner();
        }
        return accepted;
    }

    /**
     * Blocks until sections are queued, and takes at least one.
     *
     * @param maxBytes is given the total bytes in the queue, and returns how many bytes to take at most
     */
    List<PendingSection> take(LongUnaryOperator maxBytes) throws InterruptedException {
        while (true) {
            synchronized (this) {
                idleCombiners.remove(Thread.currentThread()); // The thread is still listed after a spurious wakeup.
                if (size() > 0) {
                    return takeUpTo(maxBytes.applyAsLong(queuedBytes));
                }
                if (Thread.interrupted()) {
                    throw new InterruptedException();
                }
                idleCombiners.add(Thread.currentThread());
            }
            LockSupport.park(this);
        }
    }

    private List<PendingSection> takeUpTo(long maxBytes) {
        Queue<PendingSection> queue = chooseQueue();
        List<PendingSection> taken = new ArrayList<>();
        long takenBytes = 0;
        do {
            PendingSection section = queue.remove();
            taken.add(section);
            takenBytes += section.sizeInBytes();
        } while (!queue.isEmpty() && takenBytes + queue.peek().sizeInBytes() <= maxBytes);
        queuedBytes -= takenBytes;
        if (size() > 0) {
            // An offer wakes only one combiner, so each combiner wakes the next while sections remain.
            wakeOneCombiner();
        }
        return taken;
    }

    private Queue<PendingSection> queueOf(UploadCursor partition) {
        return partition.hasWaiter() ? awaited : background;
    }

    /** Returns the next queue that is not empty. There must be one. */
    private Queue<PendingSection> chooseQueue() {
        while (true) {
            Queue<PendingSection> queue = turns.remove();
            turns.add(queue);
            if (!queue.isEmpty()) {
                return queue;
            }
        }
    }

    private void wakeOneCombiner() {
        LockSupport.unpark(idleCombiners.pollLast());
    }

    private int size() {
        return background.size() + awaited.size();
    }

    /** Counts sections as uploaded or abandoned. Returns true if no section is queued or being uploaded any more. */
    synchronized boolean finished(int sections) {
        unfinishedSections -= sections;
        return unfinishedSections == 0;
    }

    synchronized boolean hasCapacity() {
        return size() < capacity;
    }
}
