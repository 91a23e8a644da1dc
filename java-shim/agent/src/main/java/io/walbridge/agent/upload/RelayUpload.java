// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.upload;

import io.walbridge.agent.kafka.Broker;
import io.walbridge.agent.kafka.LeaderPartition;
import io.walbridge.agent.worker.LogThrottle;
import io.walbridge.agent.worker.WorkerLoop;
import io.walbridge.proto.v1.SessionResponse;
import io.walbridge.shim.GrpcRemoteWalStorageManager;
import io.walbridge.shim.GrpcRemoteWalStorageManagerConfig;
import io.walbridge.shim.ProtoMapping;
import org.apache.kafka.common.TopicIdPartition;
import org.apache.kafka.common.Uuid;
import org.apache.kafka.server.log.remote.storage.RemoteStorageException;
import org.apache.kafka.server.log.remote.storage.RemoteWalStorageManager;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.TreeMap;
import java.util.concurrent.locks.LockSupport;
import java.util.function.Supplier;
import java.util.stream.Collectors;

/**
 * Uploads the batches of relayed partitions as they are appended, so that they are in a bucket before followers fetch
 * them (ADR 24). It starts at the log end and never retries, because the daemon sends missing batches inline. Its thread
 * accesses logs and must never be interrupted.
 */
public final class RelayUpload implements AutoCloseable {
    /** The maximum bytes of one partition per upload. */
    private static final int SECTION_BYTES = 8 << 20;
    private static final int REQUEST_BYTES = 16 << 20;
    private static final int MAX_SECTIONS = 10_000;
    private static final Duration COPY_TIMEOUT = Duration.ofSeconds(1);
    /** An upload that is further behind the log end than this is of no use to in-sync followers. */
    private static final Duration MAX_LAG = Duration.ofMillis(500);
    /** How often leadership is checked while there are no appends. */
    private static final Duration POLL_INTERVAL = Duration.ofMillis(100);
    private static final Duration IDLE_INTERVAL = Duration.ofMinutes(1);

    private static final Logger LOG = LoggerFactory.getLogger(RelayUpload.class);

    private final Broker broker;
    private final Supplier<RemoteWalStorageManager> newStorage;
    private final DirtyPartitions dirtyPartitions = new DirtyPartitions();
    private final LogThrottle throttle = new LogThrottle(Duration.ofSeconds(30));
    private final WorkerLoop loop = new WorkerLoop(this::runOnce, throttle);
    private volatile Set<Uuid> topics = Set.of();
    private volatile Duration interval = Duration.ZERO;
    private boolean started;

    // The remaining fields belong to the thread.
    private final UploadMetrics metrics = new UploadMetrics();
    private final Map<LeaderPartition, WalPartition> uploads = new HashMap<>();
    private RemoteWalStorageManager storage;
    private Set<Uuid> seenTopics = Set.of();
    private long seenVersion = -1;
    private long lagCheckedAt = System.nanoTime();
    /** The log end offsets at that time. */
    private Map<TopicIdPartition, Long> logEnds = Map.of();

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
    }

    /** Applies the daemon's routes and upload interval. Does not block. */
    public void update(SessionResponse response) {
        interval = Duration.ofNanos(1000L * response.getUploadIntervalMicros());
        if (response.hasLocalRoutes()) {
            topics = response.getLocalRoutes().getTopicsList().stream()
                    .map(topic -> ProtoMapping.uuid(topic.getTopicId())).collect(Collectors.toSet());
            startIfNeeded();
            dirtyPartitions.wake();
        }
    }

    private synchronized void startIfNeeded() {
        if (!started && !topics.isEmpty()) {
            Thread thread = new Thread(this::run, "walbridge-relay-upload");
            thread.setDaemon(true);
            thread.start();
            started = true;
        }
    }

    /** Stops the upload asynchronously and permanently. */
    @Override
    public void close() {
        loop.stop();
        dirtyPartitions.wake();
    }

    private void run() {
        loop.run();
        uploads.values().forEach(WalPartition::stop);
        if (storage != null) {
            StorageManagerLoader.close(storage);
        }
    }

    private void runOnce() {
        if (storage == null) {
            storage = newStorage.get();
        }
        refresh(System.nanoTime());
        long start = System.nanoTime();
        List<WalPartition> appended = new ArrayList<>();
        long since = dirtyPartitions.drainTo(appended);
        appended.removeIf(partition -> !partition.hasUnread() || !partition.leader().isStillLeader());
        if (appended.isEmpty()) {
            dirtyPartitions.await(seenTopics.isEmpty() ? IDLE_INTERVAL : POLL_INTERVAL);
            return;
        }
        upload(appended, since);
        appended.stream().filter(WalPartition::hasUnread).forEach(WalPartition::markDirty);
        for (long left; (left = start + interval.toNanos() - System.nanoTime()) > 0; ) {
            LockSupport.parkNanos(this, left);
        }
    }

    private void upload(List<WalPartition> appended, long since) {
        SectionQueue queue = new SectionQueue(MAX_SECTIONS);
        // Deleted records are not a WAL gap here.
        appended.forEach(partition -> partition.skipTo(partition.leader().firstRequiredOffset()));
        RLMWalTask task = new RLMWalTask(appended, since, SECTION_BYTES, queue, new MemoryBudget(2L * REQUEST_BYTES),
                metrics, throttle);
        if (!task.enqueueFileRanges()) {
            task.run();
        }
        try {
            for (List<WalSection> sections; !(sections = queue.poll(REQUEST_BYTES)).isEmpty(); ) {
                new SectionUploader(broker, storage).offer(sections);
            }
        } catch (RemoteStorageException e) {
            if (throttle.allows(RemoteStorageException.class)) {
                LOG.warn("Cannot upload the records of relayed partitions; followers receive them across AZs: {}",
                        e.getMessage());
            }
        }
    }

    /** Starts and stops uploads to match the routes, the leadership and the WAL upload. */
    private void refresh(long now) {
        Set<Uuid> relayed = topics;
        long version = broker.leadershipVersion();
        boolean checkLag = now - lagCheckedAt >= MAX_LAG.toNanos();
        if (relayed == seenTopics && version == seenVersion && !checkLag) {
            return;
        }
        Set<LeaderPartition> leaders = new HashSet<>(broker.leaderPartitions(relayed));
        if (checkLag) {
            lagCheckedAt = now;
            checkLag(leaders);
        }
        leaders.removeIf(leader -> !leader.isReplicated());
        uploads.entrySet().removeIf(entry -> {
            boolean obsolete = !leaders.contains(entry.getKey());
            if (obsolete) {
                entry.getValue().stop();
            }
            return obsolete;
        });
        leaders.forEach(leader -> uploads.computeIfAbsent(leader, this::begin));
        seenTopics = relayed;
        seenVersion = version;
    }

    /** Skips lagging uploads to the log end, and determines the partitions whose WAL upload is up to date. */
    private void checkLag(Set<LeaderPartition> leaders) {
        Map<TopicIdPartition, Long> previous = logEnds;
        logEnds = new HashMap<>();
        for (LeaderPartition leader : leaders) {
            long end = leader.logEndOffset();
            logEnds.put(leader.id(), end);
            Long due = previous.get(leader.id());
            if (due == null) {
                continue;
            }
            WalPartition upload = uploads.get(leader);
            if (upload != null && upload.next() < due) {
                upload.skipTo(end);
            }
        }
    }

    private WalPartition begin(LeaderPartition leader) {
        long start = leader.logEndOffset();
        WalPartition upload = new WalPartition(leader, true, new TreeMap<>(Map.of(leader.leaderEpoch(), start)),
                dirtyPartitions, start, null, null);
        upload.begin();
        return upload;
    }
}
