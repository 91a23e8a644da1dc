// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.upload;

import io.walbridge.agent.broker.Broker;
import io.walbridge.agent.checkpoint.CheckpointVerifier;
import io.walbridge.agent.checkpoint.Checkpointer;
import io.walbridge.agent.checkpoint.UploadPosition;
import io.walbridge.agent.checkpoint.UploadPositions;
import io.walbridge.agent.worker.LogThrottle;
import io.walbridge.agent.worker.Threads;
import io.walbridge.agent.worker.WorkerLoop;
import io.walbridge.proto.v1.BlockedPartition;
import io.walbridge.proto.v1.RetentionPins;
import io.walbridge.shim.GrpcRemoteWalStorageManager;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.server.log.remote.storage.RemoteWalStorageManager;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

import java.time.Duration;
import java.util.Map;
import java.util.Objects;
import java.util.Optional;
import java.util.concurrent.Executor;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.ThreadFactory;
import java.util.stream.Collectors;
import java.util.stream.Stream;

/**
 * Uploads this broker's leader partitions to the WAL. It runs an {@link UploadEngine} with the {@link WalPolicy}, and
 * adds checkpoints, recovery and status reports. Only flush and close block their callers.
 */
final class RemoteWalManager {
    private static final Duration LOG_PERIOD = Duration.ofSeconds(30);
    private static final int RESUME_THREADS = 4;
    private static final int TASK_PARTITIONS = 128;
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
    private final UploadEngine engine;
    private final ExecutorService recoveryPool;
    private final Thread checkpointThread;
    /** Sends the status to the daemon, and may be interrupted. Both are null with another storage manager. */
    private WorkerLoop reporter;
    private Thread reporterThread;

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
        LogThrottle throttle = new LogThrottle(LOG_PERIOD);
        this.broker = broker;
        recoveryPool = Threads.onDemand(RESUME_THREADS, threadFactory("walbridge-resume-"));
        verifier = new CheckpointVerifier(storage, recoveryPool, throttle);
        Recovery.Store store =
                storage instanceof GrpcRemoteWalStorageManager daemon ? daemon::readTails : Recovery.UNSUPPORTED;
        recovery = new Recovery(broker, store, recoveryPool, this::onRecovered, throttle);
        long maxBacklog = config.getLong(RemoteWalManagerConfig.MAX_BACKLOG_BYTES);
        partitions = new UploadRegistry(broker, config.selection(), dirtyPartitions, stoppedUploads, verifier,
                pins, recovery, newAckExecutor(throttle), maxBacklog);
        checkpointer = new Checkpointer(broker.logDirectories(), this::uploadPositions, throttle);
        checkpointThread = threadFactory("walbridge-checkpoint-").newThread(checkpointer);
        Duration linger = Duration.ofMillis(config.getLong(RemoteWalManagerConfig.LINGER_MS));
        UploadPolicy policy = new WalPolicy(partitions, dirtyPartitions, maxBacklog, linger, metrics, throttle);
        engine = new UploadEngine("walbridge-", policy, limits(config), dirtyPartitions, broker, storage, metrics,
                throttle);
        if (storage instanceof GrpcRemoteWalStorageManager daemon) {
            reporter = new WorkerLoop(new AgentReporter(daemon::report, broker, this, metrics), throttle);
            reporterThread = threadFactory("walbridge-report-").newThread(reporter);
        }
    }

    private static UploadEngine.Limits limits(RemoteWalManagerConfig config) {
        return new UploadEngine.Limits(config.getInt(RemoteWalManagerConfig.THREADS),
                config.getInt(RemoteWalManagerConfig.COMBINER_THREADS), TASK_PARTITIONS,
                RemoteWalManagerConfig.READ_BYTES,
                config.getInt(RemoteWalManagerConfig.COMBINER_MAX_BYTES),
                config.getInt(RemoteWalManagerConfig.COMBINER_QUEUE),
                config.getLong(RemoteWalManagerConfig.BUFFER_BYTES));
    }

    private void onRecovered() {
        partitions.invalidate();
        dirtyPartitions.wake();
    }

    /** Returns the executor for high watermark updates, whose thread is never interrupted. */
    private Executor newAckExecutor(LogThrottle throttle) {
        Executor thread = Threads.onDemand(1, threadFactory("walbridge-acks-"));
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

    /** Starts the threads. If this throws, the caller must call {@link #close}. */
    void start() {
        checkpointer.load(verifier);
        broker.onLeadershipChange(onLeadershipChange);
        if (reporter != null) {
            reporterThread.start();
        }
        engine.start();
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
        engine.stop();
        broker.removeOnLeadershipChange(onLeadershipChange);
        if (reporter != null) {
            reporter.stop();
            reporterThread.interrupt();
        }
        // Use a separate thread, because closing the storage manager may block indefinitely.
        Thread end = threadFactory("walbridge-end-").newThread(() -> shutDown(deadline));
        end.start();
        Threads.join(end, deadline);
    }

    private void shutDown(long deadline) {
        try {
            engine.join(deadline);
            recoveryPool.shutdown();
            if (reporter != null) {
                Threads.join(reporterThread, deadline);
            }
            partitions.stop();
            checkpointer.stop();
            Threads.join(checkpointThread, deadline);
        } catch (InterruptedException e) {
            LOG.debug("Interrupted while stopping the upload", e);
        } finally {
            StorageManagerLoader.close(storage);
        }
    }

    Stream<BlockedPartition> blocked() {
        return Stream.concat(recovery.blocked().stream(), partitions.refused());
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
        return engine.bufferedBytes();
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

    /** Creates daemon threads with the storage manager's context class loader. */
    private ThreadFactory threadFactory(String prefix) {
        return Threads.factory(prefix, storage.getClass().getClassLoader());
    }
}
