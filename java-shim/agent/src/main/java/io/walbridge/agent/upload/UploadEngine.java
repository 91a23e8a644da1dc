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
 * Uploads leader partitions as they are appended: the scanner finds dirty partitions, RLMWalTasks read their
 * new batches, and RLMWalCombinerTasks pass those to the storage manager. Any backlog stays in the logs.
 *
 * <p>The backup and the relay each have an engine, so that a stalled quorum cannot delay followers.
 */
final class UploadEngine {
    /**
     * The sizes of an engine.
     *
     * @param readers the threads that read the logs of partitions with a backlog
     * @param combiners the threads that call the storage manager
     * @param taskPartitions the maximum partitions per task, whose sections share an upload request if they fit
     * @param readBytes the maximum bytes of one partition per task, and the approximate bytes that are queued together
     * @param requestBytes the maximum bytes of an upload request with several sections
     * @param queuedSections the capacity of the queue for the combiners
     * @param tailBufferBytes the maximum bytes in memory of the partitions that are caught up
     * @param backlogBufferBytes the maximum bytes in memory of the other partitions
     */
    record Limits(int readers, int combiners, int taskPartitions, int readBytes, int requestBytes, int queuedSections,
            long tailBufferBytes, long backlogBufferBytes) {}

    private final DirtyPartitions dirtyPartitions;
    private final MemoryBudget tailBudget;
    private final MemoryBudget backlogBudget;
    private final ExecutorService readers;
    private final List<WorkerLoop> loops = new ArrayList<>();
    private final Thread scanner;
    private final List<Thread> combiners = new ArrayList<>();

    /**
     * @param name the prefix of the threads' names
     * @param dirtyPartitions the instance with which the policy creates its {@link WalPartition}s
     * @param storage already configured; the caller closes it
     */
    UploadEngine(String name, UploadPolicy policy, Limits limits, DirtyPartitions dirtyPartitions, Broker broker,
            RemoteWalStorageManager storage, UploadMetrics metrics, LogThrottle throttle) {
        this.dirtyPartitions = dirtyPartitions;
        ClassLoader loader = storage.getClass().getClassLoader();
        SectionQueue queue = new SectionQueue(limits.queuedSections());
        tailBudget = new MemoryBudget(limits.tailBufferBytes());
        backlogBudget = new MemoryBudget(limits.backlogBufferBytes());
        readers = Executors.newFixedThreadPool(limits.readers(), Threads.factory(name + "wal-task-", loader));
        scanner = newThread(Threads.factory(name + "scanner-", loader),
                new PartitionScanner(policy, limits, dirtyPartitions, queue, tailBudget, backlogBudget, readers,
                        metrics, throttle),
                throttle);
        SectionUploader uploader = new SectionUploader(broker, storage);
        UploadFailureLog log = new UploadFailureLog(throttle);
        ThreadFactory factory = Threads.factory(name + "combiner-", loader);
        for (int i = 0; i < limits.combiners(); i++) {
            combiners.add(newThread(factory, new RLMWalCombinerTask(queue, uploader, dirtyPartitions,
                    metrics, log, limits.requestBytes(), policy), throttle));
        }
    }

    private Thread newThread(ThreadFactory factory, WorkerLoop.Step step, LogThrottle throttle) {
        WorkerLoop loop = new WorkerLoop(step, throttle);
        loops.add(loop);
        return factory.newThread(loop);
    }

    /** Starts the threads. If this throws, the caller must still call {@link #stop}. */
    void start() {
        combiners.forEach(Thread::start);
        dirtyPartitions.wake(); // The first scan must not wait for an event.
        scanner.start();
    }

    /** Stops the threads asynchronously and permanently. Threads that access logs are not interrupted. */
    void stop() {
        loops.forEach(WorkerLoop::stop);
        dirtyPartitions.wake();
        combiners.forEach(Thread::interrupt);
    }

    /** After {@link #stop}, waits for the threads until a deadline in {@link System#nanoTime} units. */
    void join(long deadlineNanos) throws InterruptedException {
        Threads.join(scanner, deadlineNanos);
        readers.shutdown(); // Not shutdownNow: an interrupt would close a segment's file channel.
        for (Thread combiner : combiners) {
            Threads.join(combiner, deadlineNanos);
        }
    }

    /** The bytes of records in memory. */
    long bufferedBytes() {
        return tailBudget.held() + backlogBudget.held();
    }
}
