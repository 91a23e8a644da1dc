// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.relay;

import io.walbridge.agent.broker.Broker;
import io.walbridge.agent.daemon.DaemonClient;
import io.walbridge.agent.upload.DirtyPartitions;
import io.walbridge.agent.upload.PoolConfig;
import io.walbridge.agent.upload.StorageConfig;
import io.walbridge.agent.upload.StorageManagerLoader;
import io.walbridge.agent.upload.UploadEngine;
import io.walbridge.agent.upload.UploadMetrics;
import io.walbridge.agent.worker.LogThrottle;
import io.walbridge.shim.GrpcRemoteWalStorageManagerConfig;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.Uuid;
import org.apache.kafka.common.config.ConfigException;
import org.apache.kafka.server.log.remote.storage.RemoteWalStorageManager;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.function.Supplier;

/**
 * Owns the relay's instance of the storage manager, and runs an {@link UploadEngine} with the {@link RelayPolicy}. It
 * starts neither until it is needed. Only {@link #storage} and {@link #endInterval} are thread-safe.
 */
final class RelayUpload implements AutoCloseable {
    /** One task takes all partitions of a scan, so that their sections share an object. */
    private static final int TASK_PARTITIONS = 10_000;
    private static final int READ_BYTES = 8 << 20;
    private static final int REQUEST_BYTES = 16 << 20;
    /** A read needs up to READ_BYTES free, so 56 MiB can be in flight: 560 MiB/s if a bucket write takes 100 ms. */
    private static final int TAIL_BUFFER_BYTES = 64 << 20;
    /** The relay uploads no records from before its start. */
    private static final int BACKLOG_BUFFER_BYTES = 0;
    private static final Duration STOP_TIMEOUT = Duration.ofSeconds(1);
    private static final Duration LOG_PERIOD = Duration.ofSeconds(30);

    private static final Logger LOG = LoggerFactory.getLogger(RelayUpload.class);

    private final Broker broker;
    private final Supplier<RemoteWalStorageManager> newStorage;
    private final PoolConfig sizes;
    private final RelayIndex index;
    private final LogThrottle throttle = new LogThrottle(LOG_PERIOD);
    private volatile RemoteWalStorageManager storage;
    /** Null while the upload has no threads. */
    private volatile Running running;

    private record Running(UploadEngine engine, RelayPolicy policy) {}

    RelayUpload(Broker broker, StorageConfig config, PoolConfig sizes, RelayIndex index) {
        this(broker, () -> StorageManagerLoader.create(config, broker), sizes, index);
    }

    RelayUpload(Broker broker, Supplier<RemoteWalStorageManager> newStorage, PoolConfig sizes, RelayIndex index) {
        this.broker = broker;
        this.newStorage = newStorage;
        this.sizes = sizes;
        this.index = index;
    }

    /**
     * Returns a client of the daemon, or empty if another storage manager is configured.
     *
     * @throws ConfigException if the storage manager's properties are invalid
     */
    static Optional<DaemonClient> newDaemonClient(Broker broker, StorageConfig config) {
        if (!config.usesDaemon()) {
            return Optional.empty();
        }
        Map<String, Object> properties = StorageManagerLoader.properties(config, broker);
        return Optional.of(new DaemonClient(new GrpcRemoteWalStorageManagerConfig(properties, false), "walbridge-session"));
    }

    /**
     * Creates the storage manager, unless it exists.
     *
     * @throws ConfigException if the class cannot be instantiated or rejects its configuration
     */
    void open() {
        if (storage != null) {
            return;
        }
        RemoteWalStorageManager created = newStorage.get();
        try {
            created.fetchLogSegments(List.of(), Runnable::run); // Otherwise the first relayed fetch would wait for class loading.
        } catch (RuntimeException e) {
            LOG.debug("The warm-up call of the storage manager failed", e);
        }
        storage = created;
    }

    /** Returns null before {@link #open}. */
    RemoteWalStorageManager storage() {
        return storage;
    }

    /**
     * Sets the relayed topics. Unless there are none, {@link #open} must have succeeded.
     *
     * @param topics the direct partitions of each, by topic id
     */
    void setTopics(Map<Uuid, Set<Integer>> topics) {
        if (running == null && !topics.isEmpty()) {
            start();
        }
        if (running != null) {
            running.policy.setTopics(topics);
        }
    }

    private void start() {
        var limits = new UploadEngine.Limits(sizes.readers(), sizes.combiners(), TASK_PARTITIONS,
                READ_BYTES, REQUEST_BYTES, sizes.queuedSections(), TAIL_BUFFER_BYTES, BACKLOG_BUFFER_BYTES);
        DirtyPartitions dirtyPartitions = new DirtyPartitions();
        RelayPolicy policy = new RelayPolicy(broker, dirtyPartitions, index, throttle);
        UploadEngine engine = new UploadEngine("walbridge-relay-", policy, limits, dirtyPartitions, broker, storage,
                new UploadMetrics(), throttle);
        running = new Running(engine, policy);
        engine.start();
    }

    /**
     * Starts the next upload at once, if the partition is relayed. It is called after a transaction marker. A coordinator
     * has one request with markers in flight per broker, so a withheld marker delays the commits of all topics.
     */
    void endInterval(TopicPartition partition) {
        Running current = running;
        if (current != null) {
            current.policy.endInterval(partition);
        }
    }

    /** Ends all uploads and their threads, within a second. The next relayed topic starts new threads. */
    void stop() {
        if (running == null) {
            return;
        }
        Running stopping = running;
        running = null;
        stopping.engine.stop();
        stopping.policy.endInterval();
        try {
            stopping.engine.join(System.nanoTime() + STOP_TIMEOUT.toNanos());
        } catch (InterruptedException e) {
            Thread.currentThread().interrupt();
        } finally {
            stopping.policy.stopUploads();
        }
    }

    /** Stops the upload, and closes the storage manager. */
    @Override
    public void close() {
        try {
            stop();
        } finally {
            if (storage != null) {
                StorageManagerLoader.close(storage);
            }
        }
    }
}
