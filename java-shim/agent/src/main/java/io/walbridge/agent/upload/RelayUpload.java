// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.upload;

import io.walbridge.agent.broker.Broker;
import io.walbridge.agent.worker.LogThrottle;
import io.walbridge.shim.GrpcRemoteWalStorageManagerConfig;
import io.walbridge.shim.RelayClient;
import org.apache.kafka.common.Uuid;
import org.apache.kafka.common.config.ConfigException;
import org.apache.kafka.server.log.remote.storage.RemoteStorageException;
import org.apache.kafka.server.log.remote.storage.RemoteWalStorageManager;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Optional;
import java.util.Set;
import java.util.function.Supplier;

/**
 * Owns the relay's instance of the storage manager, and runs an {@link UploadEngine} with the {@link RelayPolicy}. It
 * starts neither until it is needed. Only {@link #storage} is thread-safe.
 */
public final class RelayUpload implements AutoCloseable {
    private static final int MAX_PARTITIONS = 10_000;
    /** One task without readers queues a whole scan at once. Each combiner waits for one bucket write. */
    private static final UploadEngine.Limits LIMITS =
            new UploadEngine.Limits(0, 32, MAX_PARTITIONS, 8 << 20, 16 << 20, MAX_PARTITIONS, 32 << 20);
    private static final Duration STOP_TIMEOUT = Duration.ofSeconds(1);
    private static final Duration LOG_PERIOD = Duration.ofSeconds(30);

    private static final Logger LOG = LoggerFactory.getLogger(RelayUpload.class);

    private final Broker broker;
    private final Supplier<RemoteWalStorageManager> newStorage;
    private final DirtyPartitions dirtyPartitions = new DirtyPartitions();
    private final LogThrottle throttle = new LogThrottle(LOG_PERIOD);
    private final RelayPolicy policy;
    private volatile RemoteWalStorageManager storage;
    private UploadEngine engine;

    /** @param properties the broker's configuration at startup */
    public RelayUpload(Broker broker, Map<String, ?> properties, RelayIndex index) {
        this(broker, () -> StorageManagerLoader.create(storageConfig(properties), broker), index);
    }

    RelayUpload(Broker broker, Supplier<RemoteWalStorageManager> newStorage, RelayIndex index) {
        this.broker = broker;
        this.newStorage = newStorage;
        policy = new RelayPolicy(broker, dirtyPartitions, index, new UploadFailureLog(throttle));
    }

    /**
     * Returns a client of the daemon, or empty if another storage manager is configured.
     *
     * @throws ConfigException if the storage manager's properties are invalid
     */
    public static Optional<RelayClient> newDaemonClient(Broker broker, Map<String, ?> properties) {
        RemoteWalManagerConfig config = storageConfig(properties);
        return config.usesDaemon() ? Optional.of(new RelayClient(
                new GrpcRemoteWalStorageManagerConfig(StorageManagerLoader.properties(config, broker), false)))
                : Optional.empty();
    }

    /** Keeps only the storage manager's properties, so that an invalid one of the WAL upload cannot stop the relay. */
    private static RemoteWalManagerConfig storageConfig(Map<String, ?> properties) {
        String prefix = Objects.toString(properties.get(RemoteWalManagerConfig.IMPL_PREFIX),
                RemoteWalManagerConfig.DEFAULT_IMPL_PREFIX).trim();
        Set<String> keys = Set.of(RemoteWalManagerConfig.CLASS_NAME, RemoteWalManagerConfig.CLASS_PATH,
                RemoteWalManagerConfig.IMPL_PREFIX, RelayClient.DAEMON_USER);
        Map<String, Object> own = new HashMap<>(properties);
        own.keySet().removeIf(key -> !keys.contains(key) && !key.startsWith(prefix));
        return new RemoteWalManagerConfig(own);
    }

    /**
     * Creates the storage manager, unless it exists.
     *
     * @throws ConfigException if the class cannot be instantiated or rejects its configuration
     */
    public void open() {
        if (storage != null) {
            return;
        }
        RemoteWalStorageManager created = newStorage.get();
        try {
            created.fetchLogSegments(List.of()); // Otherwise the first relayed fetch would wait for class loading.
        } catch (RemoteStorageException | RuntimeException e) {
            LOG.debug("The warm-up call of the storage manager failed", e);
        }
        storage = created;
    }

    /** Returns null before {@link #open}. */
    public RemoteWalStorageManager storage() {
        return storage;
    }

    /**
     * Sets the relayed topics. Unless there are none, {@link #open} must have succeeded.
     *
     * @param topics the direct partitions of each, by topic id
     */
    public void setTopics(Map<Uuid, Set<Integer>> topics) {
        policy.setTopics(topics);
        if (engine == null && !topics.isEmpty()) {
            engine = new UploadEngine("walbridge-relay-", policy, LIMITS, dirtyPartitions, broker, storage,
                    new UploadMetrics(), throttle);
            engine.start();
        }
    }

    /** Stops the upload permanently. */
    @Override
    public void close() {
        try {
            if (engine != null) {
                engine.stop();
                engine.join(System.nanoTime() + STOP_TIMEOUT.toNanos());
            }
        } catch (InterruptedException e) {
            Thread.currentThread().interrupt();
        } finally {
            policy.stopUploads();
            if (storage != null) {
                StorageManagerLoader.close(storage);
            }
        }
    }
}
