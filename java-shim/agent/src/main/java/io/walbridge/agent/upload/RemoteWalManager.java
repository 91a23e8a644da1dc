// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.upload;

import io.walbridge.agent.checkpoint.CheckpointVerifier;
import io.walbridge.agent.checkpoint.Checkpointer;
import io.walbridge.agent.checkpoint.UploadPosition;
import io.walbridge.agent.checkpoint.UploadPositions;
import io.walbridge.agent.kafka.Broker;
import io.walbridge.agent.worker.LogThrottle;
import io.walbridge.agent.worker.WorkerLoop;
import io.walbridge.proto.v1.BlockedPartition;
import io.walbridge.proto.v1.RetentionPins;
import io.walbridge.shim.GrpcRemoteWalStorageManager;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.server.log.remote.storage.RemoteWalStorageManager;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Optional;
import java.util.concurrent.Executor;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.ThreadFactory;
import java.util.concurrent.ThreadPoolExecutor;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.stream.Collectors;
import java.util.stream.Stream;

/**
 * Uploads this broker's leader partitions to the WAL: the scanner finds dirty partitions, RLMWalTasks read them, and
 * RLMWalCombinerTasks upload the sections. Any backlog stays in the logs. Only flush and close block their callers.
 */
final class RemoteWalManager {
    private static final Duration LOG_PERIOD = Duration.ofSeconds(30);
    private static final int RESUME_THREADS = 4;
    private static final Duration POLL = Duration.ofMillis(5);

    private static final Logger LOG = LoggerFactory.getLogger(RemoteWalManager.class);

    private final RemoteWalStorageManager storage;
    private final UploadMetrics metrics;
    private final Broker broker;
    private final DirtyPartitions dirtyPartitions = new DirtyPartitions();
    private final Runnable onLeadershipChange = dirtyPartitions::wake;
    private final UploadRegistry partitions;
    private final UploadPositions stoppedUploads;
    private final PinReporter pins;
    private final CheckpointVerifier verifier;
    private final Recovery recovery;
    private final Checkpointer checkpointer;
    private final MemoryBudget buffered;
    private final ExecutorService readers;
    private final ExecutorService recoveryPool;
    private final WorkerLoop scanner;
    private final Thread scannerThread;
    private final Thread checkpointThread;
    /** The combiners and the reporter, which call the storage manager and may be interrupted. */
    private final List<WorkerLoop> callers = new ArrayList<>();
    private final List<Thread> callerThreads = new ArrayList<>();

    /**
     * The metrics, positions and pins outlive this manager, so that a later one can resume.
     *
     * @param storage already configured; {@link #close} closes it
     */
    RemoteWalManager(RemoteWalManagerConfig config, Broker broker, RemoteWalStorageManager storage,
                     UploadMetrics metrics, UploadPositions stoppedUploads, PinReporter pins) {
        this.storage = storage;
        this.metrics = metrics;
        this.stoppedUploads = stoppedUploads;
        this.pins = pins;
        SectionQueue queue = new SectionQueue(config.getInt(RemoteWalManagerConfig.COMBINER_QUEUE));
        LogThrottle throttle = new LogThrottle(LOG_PERIOD);
        this.broker = broker;
        recoveryPool = onDemand(RESUME_THREADS, threadFactory("walbridge-resume-"));
        verifier = new CheckpointVerifier(storage, recoveryPool, throttle);
        Recovery.Store store =
                storage instanceof GrpcRemoteWalStorageManager daemon ? daemon::readTails : Recovery.UNSUPPORTED;
        recovery = new Recovery(broker, store, recoveryPool, this::onRecovered, throttle);
        long maxBacklog = config.getLong(RemoteWalManagerConfig.MAX_BACKLOG_BYTES);
        partitions = new UploadRegistry(broker, config.selection(), dirtyPartitions, stoppedUploads, verifier,
                pins, recovery, newAckExecutor(throttle), maxBacklog);
        checkpointer = new Checkpointer(broker.logDirectories(), this::uploadPositions, throttle);
        checkpointThread = threadFactory("walbridge-checkpoint-").newThread(checkpointer);
        buffered = new MemoryBudget(config.getLong(RemoteWalManagerConfig.BUFFER_BYTES));
        readers = Executors.newFixedThreadPool(config.getInt(RemoteWalManagerConfig.THREADS),
                threadFactory("walbridge-wal-task-"));
        Duration linger = Duration.ofMillis(config.getLong(RemoteWalManagerConfig.LINGER_MS));
        scanner = new WorkerLoop(new PartitionScanner(partitions, dirtyPartitions, queue, buffered,
                config.getBoolean(RemoteWalManagerConfig.COPY_FROM_FILES), maxBacklog, linger, readers, metrics,
                throttle), throttle);
        scannerThread = threadFactory("walbridge-scanner-").newThread(scanner);
        SectionUploader uploader = new SectionUploader(broker, storage);
        UploadFailureLog log = new UploadFailureLog(throttle);
        ThreadFactory combinerFactory = threadFactory("walbridge-combiner-");
        for (int i = 0; i < config.getInt(RemoteWalManagerConfig.COMBINER_THREADS); i++) {
            addCaller(new RLMWalCombinerTask(queue, uploader, buffered, dirtyPartitions, metrics, log,
                    config.getInt(RemoteWalManagerConfig.COMBINER_MAX_BYTES)), combinerFactory, throttle);
        }
        if (storage instanceof GrpcRemoteWalStorageManager daemon) {
            addCaller(new AgentReporter(daemon::report, broker, this, metrics), threadFactory("walbridge-report-"),
                    throttle);
        }
    }

    private void onRecovered() {
        partitions.invalidate();
        dirtyPartitions.wake();
    }

    /** Returns the executor for high watermark updates, whose thread is never interrupted. */
    private Executor newAckExecutor(LogThrottle throttle) {
        Executor thread = onDemand(1, threadFactory("walbridge-acks-"));
        return task -> thread.execute(() -> {
            try {
                task.run();
            } catch (RuntimeException | Error e) {
                if (throttle.allows(WalPartition.class)) {
                    LOG.warn("Cannot advance the high watermark for durable acks; retrying after the next upload", e);
                }
            }
        });
    }

    private void addCaller(WorkerLoop.Step step, ThreadFactory factory, LogThrottle throttle) {
        WorkerLoop caller = new WorkerLoop(step, throttle);
        callers.add(caller);
        callerThreads.add(factory.newThread(caller));
    }

    /** Starts the threads. If this throws, the caller must call {@link #close}. */
    void start() {
        checkpointer.load(verifier);
        broker.onLeadershipChange(onLeadershipChange);
        callerThreads.forEach(Thread::start);
        dirtyPartitions.wake(); // The first scan must not wait for an event.
        scannerThread.start();
        checkpointThread.start();
    }

    /** Changes the topic selection asynchronously. */
    void select(TopicSelection topics) {
        partitions.select(topics);
        dirtyPartitions.wake();
    }

    /**
     * Flushes the backlog, unless uploads are failing, and stops permanently.
     *
     * @param flush the timeout for the flush
     * @param stop the timeout for stopping the threads and the storage manager, after which they are abandoned
     */
    void close(Duration flush, Duration stop) throws InterruptedException {
        try {
            flush(flush);
        } finally {
            stop(stop);
        }
    }

    private void stop(Duration timeout) throws InterruptedException {
        long deadline = System.nanoTime() + timeout.toNanos();
        callers.forEach(WorkerLoop::stop);
        scanner.stop();
        broker.removeOnLeadershipChange(onLeadershipChange);
        dirtyPartitions.wake();
        callerThreads.forEach(Thread::interrupt);
        // Use a separate thread, because closing the storage manager may block indefinitely.
        Thread end = threadFactory("walbridge-end-").newThread(() -> shutDown(deadline));
        end.start();
        join(end, deadline);
    }

    private void shutDown(long deadline) {
        try {
            join(scannerThread, deadline);
            readers.shutdown(); // Not shutdownNow: an interrupt would close a segment's file channel.
            recoveryPool.shutdown();
            for (Thread caller : callerThreads) {
                join(caller, deadline);
            }
            partitions.stop();
            checkpointer.stop();
            join(checkpointThread, deadline);
        } catch (InterruptedException e) {
            LOG.debug("Interrupted while stopping the upload", e);
        } finally {
            StorageManagerLoader.close(storage);
        }
    }

    Stream<BlockedPartition> blocked() {
        return recovery.blocked().stream();
    }

    /** Returns the retention pins, or empty if they are unknown. */
    Optional<RetentionPins> pins() {
        return pins.report(broker, System.nanoTime());
    }

    /** Ordered so that each partition's latest position comes last. */
    private Stream<UploadPosition> uploadPositions() {
        Stream<UploadPosition> uploads = partitions.current().stream().map(WalPartition::position)
                .filter(Objects::nonNull);
        return Stream.of(verifier.positions().stream(), stoppedUploads.all().stream(), uploads)
                .flatMap(positions -> positions);
    }

    private static void join(Thread thread, long deadlineNanos) throws InterruptedException {
        thread.join(Math.max(1, TimeUnit.NANOSECONDS.toMillis(deadlineNanos - System.nanoTime())));
    }

    /** Waits until the records appended so far are uploaded, unless uploads are failing. */
    void flush(Duration timeout) throws InterruptedException {
        long deadline = System.nanoTime() + timeout.toNanos();
        Map<WalPartition, Long> ends =
                activeUploads().collect(Collectors.toMap(upload -> upload, upload -> upload.leader().logEndOffset()));
        while (activeUploads().anyMatch(each -> each.lag() > 0 && each.walEnd() < ends.getOrDefault(each, 0L))) {
            if (metrics.isFailing() || System.nanoTime() - deadline >= 0) {
                LOG.warn("Stopping with {} records not yet uploaded; RF=1 partitions risk data loss if this broker's "
                        + "disk fails before the upload resumes", getLagRecords());
                return;
            }
            Thread.sleep(POLL.toMillis());
        }
    }

    /** The getters are documented in {@link RemoteWalManagerMXBean}. */
    long getBufferedBytes() {
        return buffered.held();
    }

    int getPartitions() {
        return (int) activeUploads().count();
    }

    /** The RF=1 partitions that cannot currently be restored from the WAL. */
    Stream<String> unrestorable() {
        return activeUploads().filter(upload -> !upload.replicated() && !upload.isRestorable())
                .map(RemoteWalManager::name).sorted();
    }

    long getLagRecords() {
        return activeUploads().mapToLong(WalPartition::lag).sum();
    }

    Map<String, Long> getWalStarts() {
        return activeUploads().collect(Collectors.toMap(RemoteWalManager::name, WalPartition::walStart));
    }

    Map<String, Long> getWalEnds() {
        return activeUploads().collect(Collectors.toMap(RemoteWalManager::name, WalPartition::walEnd));
    }

    long walEnd(String topic, int partition) {
        TopicPartition id = new TopicPartition(topic, partition);
        return activeUploads().filter(upload -> upload.leader().id().topicPartition().equals(id))
                .mapToLong(WalPartition::walEnd).findAny().orElse(-1);
    }

    Map<String, String> getIneligibleTopics() {
        return partitions.ineligibleTopics();
    }

    Stream<String> conflictingTopics() {
        return partitions.conflicts().stream().sorted();
    }

    private static String name(WalPartition partition) {
        return partition.leader().id().topicPartition().toString();
    }

    /** Omits partitions whose leadership was lost since the last refresh. */
    private Stream<WalPartition> activeUploads() {
        return partitions.current().stream().filter(partition -> partition.leader().isStillLeader());
    }

    /** Returns a pool whose idle threads exit. */
    private static ExecutorService onDemand(int maxThreads, ThreadFactory factory) {
        ThreadPoolExecutor executor =
                new ThreadPoolExecutor(maxThreads, maxThreads, 1, TimeUnit.SECONDS, new LinkedBlockingQueue<>(),
                        factory);
        executor.allowCoreThreadTimeOut(true);
        return executor;
    }

    /** Creates daemon threads with the storage manager's context class loader. */
    private ThreadFactory threadFactory(String prefix) {
        AtomicInteger number = new AtomicInteger();
        return task -> {
            Thread thread = new Thread(task, prefix + number.getAndIncrement());
            thread.setDaemon(true);
            thread.setContextClassLoader(storage.getClass().getClassLoader());
            return thread;
        };
    }
}
