// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.upload;

import io.walbridge.agent.broker.Broker;
import io.walbridge.agent.worker.LogThrottle;
import io.walbridge.agent.worker.Threads;
import io.walbridge.agent.worker.WorkerLoop;
import org.apache.kafka.server.log.remote.storage.RemoteWalStorageManager;

import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.ThreadFactory;

/**
 * Owns the threads, the queue and the memory of one upload. The package comment describes how they work together.
 *
 * <p>The relay, the synchronous backup and the rest of the backup each have an engine. A stalled quorum of buckets thus cannot
 * delay followers, and the uploads for which nobody waits cannot delay acks.
 */
public final class UploadEngine {
    /**
     * The sizes of an engine.
     *
     * @param readers the number of threads that read for the cursors that have an end, which upload older records
     * @param combiners the number of threads that call the storage manager
     * @param taskPartitions the maximum number of partitions per task. Their sections share a request if they fit.
     * @param readBytes the maximum bytes that a task reads from one partition. A task also queues its sections whenever
     *     it has collected this many bytes.
     * @param requestBytes the maximum bytes of a request with several sections
     * @param queuedSections the capacity of the queue for the combiners
     * @param tailBufferBytes the memory for the records of the cursors that follow the log end
     * @param backlogBufferBytes the most memory for the records of the cursors that have an end
     */
    public record Limits(int readers, int combiners, int taskPartitions, int readBytes, int requestBytes,
            int queuedSections, long tailBufferBytes, long backlogBufferBytes) {}

    private final DirtyPartitions dirtyPartitions;
    private final MemoryBudget tailBudget;
    private final MemoryBudget backlogBudget;
    private final ExecutorService readers;
    private final Thread scannerThread;
    private final List<Thread> combinerThreads = new ArrayList<>();
    /** The loops of the scanner and of all combiners. */
    private final List<WorkerLoop> loops = new ArrayList<>();

    /**
     * @param threadPrefix the prefix of the threads' names
     * @param dirtyPartitions the instance with which the policy creates its {@link UploadCursor}s
     * @param storage must be configured; the caller closes it
     */
    public UploadEngine(String threadPrefix, UploadPolicy policy, Limits limits, DirtyPartitions dirtyPartitions,
            Broker broker, RemoteWalStorageManager storage, UploadMetrics metrics, LogThrottle throttle) {
        this.dirtyPartitions = dirtyPartitions;
        ClassLoader loader = storage.getClass().getClassLoader();
        SectionQueue queue = new SectionQueue(limits.queuedSections());

        tailBudget = new MemoryBudget(limits.tailBufferBytes());
        backlogBudget = new MemoryBudget(limits.backlogBufferBytes());
        readers = Executors.newFixedThreadPool(limits.readers(), Threads.factory(threadPrefix + "wal-task-", loader));
        var tailLane = new PartitionScanner.Lane(Runnable::run, tailBudget);
        var backlogLane = new PartitionScanner.Lane(readers, backlogBudget);
        var scanner = new PartitionScanner(policy, limits, dirtyPartitions, queue, tailLane, backlogLane, metrics, throttle);
        scannerThread = newLoopThread(Threads.factory(threadPrefix + "scanner-", loader), scanner, throttle);

        SectionUploader uploader = new SectionUploader(broker, storage);
        UploadFailureLog failureLog = new UploadFailureLog(throttle);
        ThreadFactory combinerFactory = Threads.factory(threadPrefix + "combiner-", loader);
        for (int i = 0; i < limits.combiners(); i++) {
            var combiner = new RLMWalCombinerTask(queue, uploader, metrics, failureLog, limits.requestBytes(), policy);
            combinerThreads.add(newLoopThread(combinerFactory, combiner, throttle));
        }
    }

    private Thread newLoopThread(ThreadFactory factory, WorkerLoop.Step step, LogThrottle throttle) {
        WorkerLoop loop = new WorkerLoop(step, throttle);
        loops.add(loop);
        return factory.newThread(loop);
    }

    /** Starts the threads. If this throws, the caller must still call {@link #stop}. */
    public void start() {
        combinerThreads.forEach(Thread::start);
        dirtyPartitions.wake(); // The first scan must not wait for an event.
        scannerThread.start();
    }

    /** Stops the threads permanently, without waiting for them. Threads that access logs are not interrupted. */
    public void stop() {
        loops.forEach(WorkerLoop::stop);
        dirtyPartitions.wake();
        combinerThreads.forEach(Thread::interrupt);
    }

    /** After {@link #stop}, waits for the threads until a deadline in {@link System#nanoTime} units. */
    public void join(long deadlineNanos) throws InterruptedException {
        Threads.join(scannerThread, deadlineNanos);
        readers.shutdown(); // shutdownNow would interrupt the readers, and so close a segment's file channel.
        for (Thread combiner : combinerThreads) {
            Threads.join(combiner, deadlineNanos);
        }
    }

    /** Returns the size of the records that are in memory. */
    public long bufferedBytes() {
        return tailBudget.reservedBytes() + backlogBudget.reservedBytes();
    }
}
