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
import io.walbridge.proto.v1.RetentionPins;
import io.walbridge.shim.GrpcRemoteWalStorageManager;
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
    /** During an outage, their requests take a quarter of the daemon's default memory limit, which the relay shares. */
    static final int DEFAULT_COMBINERS = 8;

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
    private final Checkpointer checkpointer;
    private final UploadEngine engine;
    private final UploadStatus status;
    private final ExecutorService recoveryPool;
    private final Thread checkpointThread;
    /** Empty with another storage manager than the daemon's. */
    private final Optional<Reporter> reporter;

    /** Sends the status to the daemon. Its thread may be interrupted. */
    private record Reporter(WorkerLoop loop, Thread thread) {
        void stop() {
            loop.stop();
            thread.interrupt();
        }
    }

    /**
     * The metrics, positions and pins outlive this manager, so that a later one can resume.
     *
     * @param storage already configured; {@link #close} closes it
     */
    RemoteWalManager(BackupConfig config, Broker broker, RemoteWalStorageManager storage,
                     UploadMetrics metrics, UploadPositions stoppedUploads, PinReporter pins) {
        this.storage = storage;
        this.broker = broker;
        this.metrics = metrics;
        this.stoppedUploads = stoppedUploads;
        this.pins = pins;
        LogThrottle throttle = new LogThrottle(LOG_PERIOD);
        // Recovery and status reports go beyond the KIP's interface.
        Optional<GrpcRemoteWalStorageManager> daemon =
                storage instanceof GrpcRemoteWalStorageManager grpc ? Optional.of(grpc) : Optional.empty();

        // Where each partition's upload resumes.
        recoveryPool = Threads.onDemand(RESUME_THREADS, threadFactory("walbridge-resume-"));
        verifier = new CheckpointVerifier(storage, recoveryPool, throttle);
        Recovery.Store store = daemon.<Recovery.Store>map(grpc -> grpc::readTails).orElse(Recovery.UNSUPPORTED);
        Recovery recovery = new Recovery(broker, store, recoveryPool, this::onRecovered, throttle);
        checkpointer = new Checkpointer(broker.logDirectories(), this::uploadPositions, throttle);
        checkpointThread = threadFactory("walbridge-checkpoint-").newThread(checkpointer);

        // What is uploaded, and when.
        long maxBacklog = config.getLong(BackupConfig.MAX_BACKLOG_BYTES);
        partitions = new UploadRegistry(broker, config.selection(), dirtyPartitions, stoppedUploads, verifier,
                pins, recovery, newAckExecutor(throttle), maxBacklog);
        Duration linger = Duration.ofMillis(config.getLong(BackupConfig.LINGER_MS));
        UploadPolicy policy = new WalPolicy(partitions, dirtyPartitions, maxBacklog, linger, metrics, throttle);
        engine = new UploadEngine("walbridge-", policy, limits(config), dirtyPartitions, broker, storage, metrics,
                throttle);

        status = new UploadStatus(partitions, recovery, engine);
        reporter = daemon.map(grpc -> new WorkerLoop(new AgentReporter(grpc::report, broker, this, metrics), throttle))
                .map(loop -> new Reporter(loop, threadFactory("walbridge-report-").newThread(loop)));
    }

    private static UploadEngine.Limits limits(BackupConfig config) {
        PoolConfig pools = config.pools();
        long bufferBytes = config.getLong(BackupConfig.BUFFER_BYTES);
        long tailBufferBytes = bufferBytes / 4;
        return new UploadEngine.Limits(pools.readers(), pools.combiners(DEFAULT_COMBINERS), TASK_PARTITIONS,
                BackupConfig.READ_BYTES, config.getInt(BackupConfig.COMBINER_MAX_BYTES), pools.queuedSections(),
                tailBufferBytes, bufferBytes - tailBufferBytes);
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
        reporter.ifPresent(each -> each.thread().start());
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
        reporter.ifPresent(Reporter::stop);
        // Use a separate thread, because closing the storage manager may block indefinitely.
        Thread end = threadFactory("walbridge-end-").newThread(() -> shutDown(deadline));
        end.start();
        Threads.join(end, deadline);
    }

    private void shutDown(long deadline) {
        try {
            engine.join(deadline);
            recoveryPool.shutdown();
            if (reporter.isPresent()) {
                Threads.join(reporter.get().thread(), deadline);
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

    UploadStatus status() {
        return status;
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
                status.active().collect(Collectors.toMap(upload -> upload, upload -> upload.leader().logEndOffset()));
        while (status.active().anyMatch(each -> each.lag() > 0 && each.walEnd() < ends.getOrDefault(each, 0L))) {
            if (metrics.isFailing() || System.nanoTime() - deadline >= 0) {
                LOG.warn("Stopping with {} records not yet uploaded; RF=1 partitions risk data loss if this broker's "
                        + "disk fails before the upload resumes", status.lagRecords());
                return;
            }
            Thread.sleep(POLL.toMillis());
        }
    }

    /** Creates daemon threads with the storage manager's context class loader. */
    private ThreadFactory threadFactory(String prefix) {
        return Threads.factory(prefix, storage.getClass().getClassLoader());
    }
}
