// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.upload;

import com.google.protobuf.ByteString;
import io.walbridge.agent.broker.Broker;
import io.walbridge.agent.broker.LeaderPartition;
import io.walbridge.agent.broker.LeaderPartition.RecoveryGoal;
import io.walbridge.agent.broker.RecordBatches;
import io.walbridge.agent.checkpoint.UploadPosition;
import io.walbridge.agent.durable.AckEvents;
import io.walbridge.agent.worker.Backoff;
import io.walbridge.agent.worker.LogThrottle;
import io.walbridge.proto.frame.v1.EpochStart;
import io.walbridge.proto.v1.BlockedPartition;
import io.walbridge.proto.v1.LocalLog;
import io.walbridge.proto.v1.OffsetRange;
import io.walbridge.proto.v1.ReadTailsResponse;
import io.walbridge.proto.v1.UploadCheckpoint;
import io.walbridge.shim.BrokerFencedException;
import io.walbridge.shim.ProtoMapping;
import org.apache.kafka.server.log.remote.storage.RemoteStorageException;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

import java.nio.ByteBuffer;
import java.time.Duration;
import java.util.ArrayList;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CancellationException;
import java.util.concurrent.Executor;
import java.util.function.Consumer;

/**
 * Recovers the logs of partitions with durable acks before they serve clients. The daemon fences the earlier leaders
 * and decides how each log must change; this class describes the logs and applies the result (ADR 31). A failure blocks
 * only its own log. Thread-safe.
 */
final class Recovery {
    /** For other storage managers, which {@link StorageManagerLoader} accepts only without durable acks. */
    static final Store UNSUPPORTED = (logs, handler) -> {
        throw new RemoteStorageException("the storage manager cannot recover logs");
    };

    private static final Backoff BACKOFF = new Backoff(Duration.ofMillis(200), Duration.ofSeconds(5));
    /** Each attempt scans all objects, and is unlikely to succeed before an operator acts. */
    private static final Duration DATA_LOSS_BACKOFF = Duration.ofMinutes(1);
    /** A request has to fit into one message. */
    private static final int MAX_LOGS = 1_000;
    /**
     * A failover elects its partitions in many metadata deltas, and each attempt for an empty log reads all objects of
     * the previous leader. Such logs therefore wait until no other has arrived for the quiet period.
     */
    private static final Duration QUIET_PERIOD = Duration.ofMillis(500);
    private static final Duration MAX_BATCHING_DELAY = Duration.ofSeconds(5);

    private static final Logger LOG = LoggerFactory.getLogger(Recovery.class);

    private final Broker broker;
    private final Store store;
    private final Executor executor;
    private final Runnable onRecovered;
    private final LogThrottle throttle;
    private Map<LeaderPartition, Task> tasks = Map.of();
    private long lastEmptyLogNanos;

    /** The daemon's ReadTails RPC. */
    interface Store {
        void readTails(List<LocalLog> logs, Consumer<ReadTailsResponse> handler) throws RemoteStorageException;
    }

    /**
     * A log to recover.
     *
     * @param position the last known progress of its RF=1 upload, or null
     * @param extent written no later than that position was saved
     */
    record Request(LeaderPartition leader, UploadPosition position, ByteString extent) {}

    /**
     * A completed recovery.
     *
     * @param isReleased whether the buckets record that the log has no durable acks
     * @param durable the offsets that need no upload
     */
    record Result(boolean isReleased, List<OffsetRange> durable) {}

    /** @param executor its threads must never be interrupted */
    Recovery(Broker broker, Store store, Executor executor, Runnable onRecovered, LogThrottle throttle) {
        this.broker = broker;
        this.store = store;
        this.executor = executor;
        this.onRecovered = onRecovered;
        this.throttle = throttle;
    }

    /** Replaces the logs to recover, and cancels the recovery of all others. */
    synchronized void track(List<Request> requests) {
        Map<LeaderPartition, Task> next = new LinkedHashMap<>();
        for (Request request : requests) {
            Task task = tasks.get(request.leader());
            if (task == null) {
                task = new Task(request);
                lastEmptyLogNanos = task.isEmptyLog ? task.createdNanos : lastEmptyLogNanos;
            }
            next.put(request.leader(), task);
        }
        tasks = next;
    }

    /** Starts an asynchronous attempt for the logs that are due. Call it at least once a second. */
    synchronized void startDue(long nowNanos) {
        List<Task> due = tasks.values().stream().filter(task -> task.isDue(nowNanos)).limit(MAX_LOGS).toList();
        if (due.isEmpty()) {
            return;
        }
        due.forEach(task -> task.running = true);
        try {
            executor.execute(() -> attempt(due));
        } catch (RuntimeException | Error e) {
            due.forEach(task -> task.running = false); // Thread creation failed.
            throw e;
        }
    }

    /** Returns the result of a log once, or null if it is not recovered yet. */
    synchronized Result take(LeaderPartition leader) {
        Task task = tasks.get(leader);
        return task == null || task.result == null ? null : tasks.remove(leader).result;
    }

    synchronized List<BlockedPartition> blocked() {
        return tasks.values().stream().filter(task -> task.result == null).map(Task::status).toList();
    }

    private synchronized boolean isTracked(Task task) {
        return tasks.get(task.leader) == task;
    }

    private void attempt(List<Task> due) {
        List<Task> requested = new ArrayList<>();
        try {
            List<LocalLog> logs = new ArrayList<>();
            for (Task task : due) {
                task.run(() -> {
                    logs.add(task.begin());
                    requested.add(task);
                });
            }
            store.readTails(logs, response -> {
                Task task = requested.get(response.getLog());
                if (response.getChunk().size() > 0 && !(isTracked(task) && task.leader.isStillLeader())) {
                    throw new CancellationException(); // Do not wait for the rest of its log.
                }
                if (!task.finished) {
                    task.run(() -> task.apply(response));
                }
            });
            if (requested.stream().anyMatch(task -> !task.finished)) {
                throw new RemoteStorageException("the daemon did not complete the recovery; upgrade it");
            }
        } catch (BrokerFencedException e) {
            RLMWalCombinerTask.halt(e);
        } catch (CancellationException e) {
            LOG.debug("Restarting the WAL recovery after a leader change", e);
        } catch (RemoteStorageException | RuntimeException | Error e) {
            requested.stream().filter(task -> !task.finished).forEach(task -> task.fail(e.toString(), false));
        } finally {
            due.forEach(task -> task.running = false);
        }
    }

    /** The recovery of one log in one leader epoch. Only the thread of the current attempt modifies it. */
    private final class Task {
        private final Request request;
        private final LeaderPartition leader;
        private final long createdNanos = System.nanoTime();
        /** Whether the log is empty although the partition has had an earlier leader. */
        private final boolean isEmptyLog;
        private volatile boolean running;
        private volatile Result result;
        private volatile String error = "";
        private volatile boolean dataLoss;
        private long retryNanos = createdNanos;
        private int failures;

        // The state of the current attempt.
        private boolean finished;
        private RecoveryGoal goal;
        private boolean acceptsLoss;
        private long initialEnd;
        private ByteString partialBatch;

        Task(Request request) {
            this.request = request;
            leader = request.leader();
            isEmptyLog = leader.leaderEpoch() > 0 && leader.logEndOffset() == 0;
        }

        boolean isDue(long nowNanos) {
            boolean isBatching = isEmptyLog && nowNanos - lastEmptyLogNanos < QUIET_PERIOD.toNanos()
                    && nowNanos - createdNanos < MAX_BATCHING_DELAY.toNanos();
            return !running && result == null && !isBatching
                    && (nowNanos - retryNanos >= 0 || dataLoss && leader.isLossAccepted());
        }

        /** Runs a step whose failure must not affect the other logs. */
        void run(Runnable step) {
            try {
                step.run();
            } catch (RuntimeException e) {
                LOG.debug("WAL recovery failed", e);
                fail(e.toString(), false);
            }
        }

        /** Begins an attempt, and describes the log. */
        LocalLog begin() {
            finished = false;
            goal = leader.markRecovering();
            acceptsLoss = leader.isLossAccepted();
            List<Integer> stale = leader.staleReplicas();
            partialBatch = ByteString.EMPTY;
            initialEnd = leader.logEndOffset();
            long start = leader.firstRequiredOffset();
            LocalLog.Builder log = LocalLog.newBuilder().setTopicId(ProtoMapping.bytes(leader.id().topicId()))
                    .setPartition(leader.id().partition()).setLeaderEpoch(leader.leaderEpoch())
                    .setBrokerEpoch(broker.epoch()).setStartOffset(start).setEndOffset(initialEnd)
                    .setHighWatermark(leader.highWatermark()).setAcceptLoss(acceptsLoss)
                    .setHasStaleReplica(!stale.isEmpty())
                    .setStaleReplicaLacksDurableAcks(!stale.stream().allMatch(broker::supportsDurableAcks))
                    .setRelease(goal != RecoveryGoal.GUARD).setOnlyIfClaimed(goal == RecoveryGoal.RELEASE_IF_CLAIMED);
            leader.epochHistory().forEach(
                    (epoch, offset) -> log.addLineage(EpochStart.newBuilder().setEpoch(epoch).setStartOffset(offset)));
            leader.gaps().forEach((from, to) -> log.addGaps(OffsetRange.newBuilder().setFirst(from).setLast(to - 1)));
            UploadPosition position = request.position();
            if (position != null) {
                log.setCheckpoint(UploadCheckpoint.newBuilder().setLeaderEpoch(position.section().leaderEpoch())
                        .setBrokerEpoch(position.section().brokerEpoch()).setEndOffset(position.offset())
                        .setMatchingEndOffset(position.resumeOffset(leader.epochHistory(), start, initialEnd))
                        .setExtent(request.extent()));
            }
            return log.build();
        }

        void apply(ReadTailsResponse response) {
            if (!response.getError().isEmpty()) {
                fail(response.getError(), response.getDataLoss());
                return;
            }
            if (response.hasStartOffset()) {
                if (acceptsLoss && (response.getRestart() || response.getStartOffset() < initialEnd)) {
                    leader.saveSegments(response.getRestart() ? -1 : response.getStartOffset()).ifPresent(directory ->
                            LOG.warn("Saved the segments that the recovery of {} discards in {}", leader, directory));
                }
                leader.truncate(response.getStartOffset(), response.getRestart());
            }
            append(response.getChunk());
            if (response.getDone()) {
                leader.beginEpoch();
                LOG.info("Recovered {} from the WAL: the log end offset moved from {} to {}", leader, initialEnd,
                        leader.logEndOffset());
                finished = true;
                result = new Result(goal != RecoveryGoal.GUARD, response.getDurableList());
                onRecovered.run();
            }
        }

        /** Appends the complete batches, with as few calls as Kafka's limit of one segment per append allows. */
        private void append(ByteString chunk) {
            ByteBuffer bytes = ByteBuffer.wrap(partialBatch.concat(chunk).toByteArray());
            int maxBytes = leader.segmentBytes();
            for (ByteBuffer batch = RecordBatches.first(bytes); batch != null; ) {
                int from = bytes.position();
                do {
                    bytes.position(bytes.position() + batch.remaining());
                    batch = RecordBatches.first(bytes);
                } while (batch != null && bytes.position() - from + batch.remaining() <= maxBytes);
                leader.append(bytes.slice(from, bytes.position() - from));
            }
            partialBatch = ByteString.copyFrom(bytes);
        }

        void fail(String reason, boolean isDataLoss) {
            finished = true;
            error = isDataLoss ? reason + "; to give them up, set " + AckEvents.ACCEPT_LOSS + "="
                    + AckEvents.lossAcceptance(leader) : reason;
            dataLoss = isDataLoss;
            retryNanos = System.nanoTime() + (isDataLoss ? DATA_LOSS_BACKOFF : BACKOFF.delay(++failures)).toNanos();
            if (isDataLoss) {
                LOG.error("WAL recovery found data loss in {}; rejecting its clients: {}", leader, error);
            } else if (leader.isStillLeader() && throttle.allows(Recovery.class)) {
                LOG.warn("WAL recovery failed for {}; rejecting its clients until it succeeds: {}", leader, reason);
            }
        }

        BlockedPartition status() {
            return BlockedPartition.newBuilder().setTopic(leader.id().topic()).setPartition(leader.id().partition())
                    .setLeaderEpoch(leader.leaderEpoch()).setLogEndOffset(leader.logEndOffset()).setError(error)
                    .setDataLoss(dataLoss).build();
        }
    }
}
