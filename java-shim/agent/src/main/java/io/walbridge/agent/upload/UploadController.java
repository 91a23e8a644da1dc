// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.upload;

import io.walbridge.agent.broker.Broker;
import io.walbridge.agent.checkpoint.UploadPositions;
import io.walbridge.agent.durable.AckEvents;
import org.apache.kafka.common.Reconfigurable;
import org.apache.kafka.common.config.ConfigException;
import org.apache.kafka.server.log.remote.storage.RemoteWalStorageManager;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.Callable;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Future;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.RejectedExecutionException;
import java.util.concurrent.ThreadPoolExecutor;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import java.util.function.Function;

/**
 * Starts and stops the backup at runtime, through dynamic configuration or JMX; the latest change wins. It keeps the
 * counters, positions and pins across restarts of the backup. A disabled backup has no threads, connections or buffers.
 *
 * <p>Thread-safe: all changes run on a single-threaded executor.
 */
public final class UploadController implements RemoteWalManagerMXBean, Reconfigurable {
    private static final Duration STOP_TIMEOUT = Duration.ofSeconds(1);
    private static final Duration JMX_TIMEOUT = Duration.ofSeconds(30);
    private static final Duration KEEP_ALIVE = Duration.ofSeconds(1);

    private static final Logger LOG = LoggerFactory.getLogger(UploadController.class);

    private final Broker broker;
    private final UploadMetrics metrics = new UploadMetrics();
    private final UploadPositions uploadPositions = new UploadPositions();
    private final PinReporter pins = new PinReporter();
    private final ThreadPoolExecutor executor;
    /** The last valid configuration, or null. */
    private volatile BackupConfig config;
    /** Null while the upload is disabled. */
    private volatile RemoteWalManager manager;
    private volatile boolean reconfigured;

    public UploadController(Broker broker) {
        this.broker = broker;
        executor = new ThreadPoolExecutor(1, 1, KEEP_ALIVE.toMillis(), TimeUnit.MILLISECONDS,
                new LinkedBlockingQueue<>(), task -> {
                    Thread thread = new Thread(task, "walbridge-switch");
                    thread.setDaemon(true);
                    thread.setContextClassLoader(UploadController.class.getClassLoader());
                    return thread;
                });
        executor.allowCoreThreadTimeOut(true);
    }

    /** Applies the initial configuration asynchronously, unless a dynamic update has already arrived. */
    public void configureInitial(Map<String, ?> properties) {
        executor.execute(() -> {
            if (!reconfigured) {
                apply(properties);
            }
        });
    }

    /** Waits for the upload of the records appended so far, for at most walbridge.backup.shutdown.timeout.ms. */
    public void flush() throws InterruptedException {
        RemoteWalManager running = manager;
        if (running != null) {
            running.flush(Duration.ofMillis(config.getLong(BackupConfig.SHUTDOWN_TIMEOUT_MS)));
        }
    }

    /** Flushes and stops the upload, within walbridge.backup.shutdown.timeout.ms plus two seconds. Idempotent. */
    public void close() throws InterruptedException {
        BackupConfig last = config;
        Duration flush = last == null ? Duration.ZERO
                : Duration.ofMillis(last.getLong(BackupConfig.SHUTDOWN_TIMEOUT_MS));
        if (!executor.isShutdown()) {
            executor.submit(() -> stopUpload(flush));
            executor.shutdown();
        }
        if (!executor.awaitTermination(flush.plus(STOP_TIMEOUT).plus(STOP_TIMEOUT).toMillis(), TimeUnit.MILLISECONDS)) {
            LOG.warn("Timed out waiting for the backup to stop; continuing the broker's shutdown");
        }
    }

    @Override
    public void configure(Map<String, ?> configs) {}

    @Override
    public Set<String> reconfigurableConfigs() {
        return BackupConfig.NAMES;
    }

    /** Accepts everything: Kafka also calls this for committed changes, and would discard its own with ours (ADR 5). */
    @Override
    public void validateReconfiguration(Map<String, ?> configs) {}

    /** Runs on the broker's metadata thread and must not block. */
    @Override
    public void reconfigure(Map<String, ?> configs) {
        reconfigured = true;
        try {
            executor.execute(() -> apply(configs));
        } catch (RejectedExecutionException e) {
            LOG.debug("The broker is shutting down", e);
        }
    }

    private void apply(Map<String, ?> properties) {
        BackupConfig before = config;
        try {
            config = new BackupConfig(properties);
            if (config.getBoolean(AckEvents.ENABLE) != broker.hasDurableAcks()) {
                LOG.error("Ignoring the dynamic value of {}, which remains {}. Set it in server.properties, and restart "
                        + "the broker", AckEvents.ENABLE, broker.hasDurableAcks());
            }
            if (before == null || before.enabled() != config.enabled()) {
                applyEnabled(config.enabled());
            } else if (!before.topicPatterns().equals(config.topicPatterns())) {
                select();
            }
        } catch (ConfigException e) {
            LOG.error("Invalid backup configuration; {}: {}",
                    manager == null ? "the backup is disabled" : "keeping the previous one", e.getMessage());
        } catch (Exception | Error e) {
            LOG.error("Cannot apply the backup configuration", e);
        } finally {
            blockAcksIfOff();
        }
    }

    /** Without an upload, producers get a retriable error instead of a timeout. */
    private void blockAcksIfOff() {
        if (manager == null) {
            broker.setUploading(false);
        }
    }

    private void applyEnabled(boolean enabled) throws InterruptedException {
        if (enabled) {
            startUpload();
        } else {
            stopUpload(Duration.ZERO);
            LOG.info("Backup is disabled: {} is not true", BackupConfig.ENABLE);
        }
    }

    private void select() {
        if (manager != null) {
            manager.select(config.selection());
            LOG.info("Backup topics changed to {}", config.topicPatterns());
        }
    }

    /** If this throws, all threads and the storage manager are released. */
    private void startUpload() throws InterruptedException {
        if (manager != null) {
            return;
        }
        RemoteWalStorageManager storage = StorageManagerLoader.create(config.storage(), broker);
        RemoteWalManager starting = null;
        try {
            starting = new RemoteWalManager(config, broker, storage, metrics, uploadPositions, pins);
            broker.setUploading(true);
            starting.start();
            manager = starting;
        } finally {
            if (manager == null && starting != null) {
                starting.close(Duration.ZERO, STOP_TIMEOUT);
            } else if (manager == null) {
                StorageManagerLoader.close(storage);
            }
        }
        LOG.info("Backup started for topics {} of cluster {}, using {}", config.topicPatterns(),
                broker.clusterId(), storage.getClass().getName());
    }

    private Void stopUpload(Duration flush) throws InterruptedException {
        RemoteWalManager stopping = manager;
        manager = null;
        if (stopping != null) {
            stopping.close(flush, STOP_TIMEOUT);
        }
        return null;
    }

    @Override
    public boolean isEnabled() {
        return manager != null;
    }

    @Override
    public void setEnabled(boolean enabled) {
        // Do not chain causes: the JMX client may not have their classes.
        try {
            waitFor(() -> {
                if (config == null) {
                    throw new IllegalStateException("the broker's configuration is not valid");
                }
                try {
                    if (enabled) {
                        startUpload();
                    } else {
                        stopUpload(Duration.ZERO);
                        LOG.info("Backup is disabled over JMX");
                    }
                } finally {
                    blockAcksIfOff();
                }
                return null;
            });
        } catch (ExecutionException e) {
            LOG.error("Cannot enable or disable the backup over JMX", e.getCause());
            throw new IllegalStateException("Cannot enable or disable the backup: " + e.getCause());
        } catch (TimeoutException e) {
            throw new IllegalStateException("The backup is still starting or stopping after " + JMX_TIMEOUT);
        } catch (RejectedExecutionException e) {
            throw new IllegalStateException("the broker is shutting down");
        } catch (InterruptedException e) {
            Thread.currentThread().interrupt();
            throw new IllegalStateException("interrupted");
        }
    }

    private void waitFor(Callable<Void> task) throws ExecutionException, TimeoutException, InterruptedException {
        Future<Void> done = executor.submit(task);
        done.get(JMX_TIMEOUT.toMillis(), TimeUnit.MILLISECONDS);
    }

    @Override
    public List<String> getTopics() {
        BackupConfig current = config;
        return current == null ? List.of() : current.topicPatterns();
    }

    @Override
    public Map<String, String> getIneligibleTopics() {
        return query(UploadStatus::ineligibleTopics, Map.of());
    }

    @Override
    public long getUploadRequests() {
        return metrics.copies();
    }

    @Override
    public long getFailedUploadRequests() {
        return metrics.failures();
    }

    @Override
    public long getSections() {
        return metrics.sections();
    }

    @Override
    public long getRecords() {
        return metrics.records();
    }

    @Override
    public long getBytes() {
        return metrics.bytes();
    }

    @Override
    public long getSkippedRecords() {
        return metrics.skippedRecords();
    }

    @Override
    public long getSkippedBytes() {
        return metrics.skippedBytes();
    }

    @Override
    public long getBufferedBytes() {
        return query(UploadStatus::bufferedBytes, 0L);
    }

    @Override
    public int getPartitions() {
        return query(UploadStatus::partitions, 0);
    }

    @Override
    public int getBlockedPartitions() {
        return broker.blockedPartitions();
    }

    @Override
    public long getLagRecords() {
        return query(UploadStatus::lagRecords, 0L);
    }

    @Override
    public Map<String, Long> getWalStarts() {
        return query(UploadStatus::walStarts, Map.of());
    }

    @Override
    public Map<String, Long> getWalEnds() {
        return query(UploadStatus::walEnds, Map.of());
    }

    @Override
    public long walEnd(String topic, int partition) {
        return query(status -> status.walEnd(topic, partition), -1L);
    }

    private <T> T query(Function<UploadStatus, T> getter, T ifDisabled) {
        RemoteWalManager running = manager;
        return running == null ? ifDisabled : getter.apply(running.status());
    }
}
