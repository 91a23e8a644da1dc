// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.upload;

import io.walbridge.agent.kafka.Broker;
import io.walbridge.agent.worker.LogThrottle;
import io.walbridge.agent.worker.Threads;
import io.walbridge.proto.v1.SessionResponse;
import io.walbridge.shim.GrpcRemoteWalStorageManager;
import io.walbridge.shim.GrpcRemoteWalStorageManagerConfig;
import io.walbridge.shim.ProtoMapping;
import org.apache.kafka.common.Uuid;
import org.apache.kafka.server.log.remote.storage.RemoteWalStorageManager;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

import java.time.Duration;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.Executor;
import java.util.function.Supplier;
import java.util.stream.Collectors;

/**
 * Runs an {@link UploadEngine} with the {@link RelayPolicy}, so that the batches of relayed partitions are in a bucket
 * before followers fetch them. No method blocks.
 */
public final class RelayUpload implements AutoCloseable {
    private static final int MAX_PARTITIONS = 10_000;
    /**
     * One task without readers makes each scan one request, and so one bucket write. There is one combiner, because the
     * daemon drops batches that arrive out of order.
     */
    private static final UploadEngine.Limits LIMITS =
            new UploadEngine.Limits(0, 1, MAX_PARTITIONS, 8 << 20, 16 << 20, MAX_PARTITIONS, 32 << 20, true);
    private static final Duration COPY_TIMEOUT = Duration.ofSeconds(1);
    private static final Duration STOP_TIMEOUT = Duration.ofSeconds(5);
    private static final Duration LOG_PERIOD = Duration.ofSeconds(30);

    private static final Logger LOG = LoggerFactory.getLogger(RelayUpload.class);

    private final Broker broker;
    private final Supplier<RemoteWalStorageManager> newStorage;
    private final DirtyPartitions dirtyPartitions = new DirtyPartitions();
    private final RelayPolicy policy;
    private final LogThrottle throttle = new LogThrottle(LOG_PERIOD);
    /** Starts and stops the engine, in order. */
    private final Executor control =
            Threads.onDemand(1, Threads.factory("walbridge-relay-upload-", RelayUpload.class.getClassLoader()));
    private volatile boolean hasTopics;
    /** Null unless the engine is running. Only {@link #control} changes it and the remaining fields. */
    private volatile UploadEngine engine;
    private RemoteWalStorageManager storage;
    private boolean closed;

    /** Starts no thread until a topic is relayed. */
    public RelayUpload(Broker broker, String daemonTarget) {
        this(broker, () -> {
            RemoteWalStorageManager storage = GrpcRemoteWalStorageManager.forRelay();
            storage.configure(Map.of(GrpcRemoteWalStorageManagerConfig.TARGET, daemonTarget,
                    GrpcRemoteWalStorageManagerConfig.COPY_TIMEOUT_MS, COPY_TIMEOUT.toMillis(),
                    GrpcRemoteWalStorageManagerConfig.CLUSTER_ID, broker.clusterId(),
                    GrpcRemoteWalStorageManagerConfig.BROKER_ID, broker.id(),
                    GrpcRemoteWalStorageManagerConfig.BROKER_RACK, broker.rack()));
            return storage;
        });
    }

    RelayUpload(Broker broker, Supplier<RemoteWalStorageManager> newStorage) {
        this.broker = broker;
        this.newStorage = newStorage;
        policy = new RelayPolicy(broker, dirtyPartitions);
    }

    /** Applies the daemon's routes and upload interval. */
    public void update(SessionResponse response) {
        policy.setInterval(Duration.ofNanos(1000L * response.getUploadIntervalMicros()));
        if (response.hasLocalRoutes()) {
            Set<Uuid> topics = response.getLocalRoutes().getTopicsList().stream()
                    .map(topic -> ProtoMapping.uuid(topic.getTopicId())).collect(Collectors.toSet());
            policy.setTopics(topics);
            hasTopics = !topics.isEmpty();
        }
        if (hasTopics && engine == null) {
            control.execute(this::start);
        }
    }

    /** Stops the upload permanently. */
    @Override
    public void close() {
        control.execute(() -> {
            closed = true;
            stop();
        });
    }

    /** After a failure, the daemon's next response causes another attempt. */
    private void start() {
        if (closed || engine != null) {
            return;
        }
        try {
            storage = newStorage.get();
            engine = new UploadEngine("walbridge-relay-", policy, LIMITS, dirtyPartitions, broker, storage,
                    new UploadMetrics(), throttle);
            engine.start();
        } catch (RuntimeException | Error e) {
            stop();
            new UploadFailureLog(throttle).dropped(e);
        }
    }

    private void stop() {
        try {
            if (engine != null) {
                engine.stop();
                engine.join(System.nanoTime() + STOP_TIMEOUT.toNanos());
            }
        } catch (InterruptedException e) {
            LOG.debug("Interrupted while stopping the relay's upload", e);
        } finally {
            engine = null;
            policy.stopUploads();
            if (storage != null) {
                StorageManagerLoader.close(storage);
                storage = null;
            }
        }
    }
}
