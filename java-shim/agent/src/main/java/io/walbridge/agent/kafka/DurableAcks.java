// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.kafka;

import io.walbridge.agent.kafka.Broker.Backpressure;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.Uuid;
import org.apache.kafka.common.config.AbstractConfig;
import org.apache.kafka.common.config.TopicConfig;
import org.apache.kafka.common.errors.NotEnoughReplicasException;
import org.apache.kafka.common.errors.NotLeaderOrFollowerException;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

import java.io.File;
import java.nio.file.Path;
import java.util.Collections;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.WeakHashMap;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicLong;
import java.util.concurrent.atomic.AtomicReference;
import java.util.concurrent.locks.Lock;
import java.util.concurrent.locks.LockSupport;
import java.util.concurrent.locks.ReentrantReadWriteLock;
import java.util.regex.Pattern;

/**
 * Caps the high watermark of RF=1 partitions at the WAL end offset, so that acks=all producers and consumers wait for
 * the upload (ADR 19).
 *
 * <p>This class fails closed: it determines which logs require durable acks independently of the upload, and rejects
 * their appends until they are recovered and while the upload is not running.
 */
final class DurableAcks {
    /** The limit of a log whose high watermark is not limited. */
    private static final Object UNLIMITED = new Object();
    private static final short ACKS_ALL = -1;
    private static final long PAUSE_NANOS = 50_000_000;
    private static final long LOG_PERIOD_NANOS = TimeUnit.SECONDS.toNanos(30);

    private static final Logger LOG = LoggerFactory.getLogger(DurableAcks.class);

    private final KafkaHooks hooks;
    private final KafkaHooks.ForAcks forAcks;
    private final Object replicaManager;
    private final BrokerMetadata metadata;
    private final DurableTopics topics;
    /** The limit of a log whose high watermark must not move. */
    private final Object frozen;
    /** By UnifiedLog. */
    private final Map<Object, LogState> states = Collections.synchronizedMap(new WeakHashMap<>());
    private volatile boolean uploading;
    private volatile Backpressure backpressure = Backpressure.NONE;
    private final AtomicLong pauseEnd = new AtomicLong(System.nanoTime());
    private volatile long nextLogNanos = System.nanoTime();

    /** Whether a log may lack records that an earlier process acknowledged. */
    private enum RecoveryState {
        /** The log has not been examined since the broker was unfenced. */
        UNDECIDED,
        PENDING,
        /** The log was reconciled with the WAL. */
        RECOVERED,
        /** The log was created by this process, or did not have durable acks. */
        NOT_REQUIRED
    }

    private static final class LogState {
        final TopicPartition name;
        final AtomicReference<RecoveryState> recovery = new AtomicReference<>(RecoveryState.UNDECIDED);
        /** Whether the log has a {@link DurableMarker}. Changed under this object's lock. */
        volatile boolean marked;
        /** The limit that the upload set: a LogOffsetMetadata or UNLIMITED. Null if it does not track the log. */
        volatile Object limit;
        /** Whether the high watermark was held back since the last release. */
        volatile boolean heldBack;

        LogState(TopicPartition name, boolean marked) {
            this.name = name;
            this.marked = marked;
        }
    }

    /** @throws HookMismatchException naming the first hook that is not as expected */
    DurableAcks(KafkaHooks hooks, Object replicaManager, BrokerMetadata metadata) throws HookMismatchException {
        this.hooks = hooks;
        this.replicaManager = replicaManager;
        this.metadata = metadata;
        topics = new DurableTopics(metadata);
        forAcks = new KafkaHooks.ForAcks(replicaManager.getClass().getClassLoader());
        frozen = HookCallException.call(() -> (Object) forAcks.unknownOffset.invokeExact());
    }

    BrokerMetadata metadata() {
        return metadata;
    }

    /** The patterns of the topics with durable acks, or null if they are unknown. */
    List<Pattern> topics() {
        return topics.patterns();
    }

    /**
     * Returns the retriable error with which an append is rejected, or null.
     *
     * @param fromClient false for the markers that end transactions
     */
    RuntimeException appendError(Object partition, boolean fromClient, int requiredAcks) {
        try {
            Object leaderLog = (Object) hooks.leaderLogIfLocal.invokeExact(partition);
            if (!(boolean) hooks.isDefined.invokeExact(leaderLog)) {
                // Do not defer to Kafka, which would append if the broker became leader after this check.
                return new NotLeaderOrFollowerException("not the leader of " + hooks.topicPartition.invoke(partition));
            }
            Object log = (Object) hooks.get.invokeExact(leaderLog);
            Object limit = limit(partition, log);
            if (limit == frozen) {
                if (isBlocked(partition, log)) {
                    if (!fromClient) {
                        throttleMarkers();
                    }
                    return blockedError(state(log).name);
                }
                BrokerEvents.deltaApplied(); // The upload does not track this log yet.
            }
            boolean rejects = backpressure == Backpressure.REJECT_ALL
                    || backpressure == Backpressure.REJECT_ACKS_ALL && requiredAcks == ACKS_ALL;
            return limit != UNLIMITED && rejects && fromClient
                    ? new NotEnoughReplicasException("The WAL upload backlog is too large") : null;
        } catch (Throwable e) {
            // The advice would suppress the exception and append.
            return new NotEnoughReplicasException("Cannot determine whether durable acks apply", e);
        }
    }

    private RuntimeException blockedError(TopicPartition name) {
        if (isAvailable()) {
            return new NotEnoughReplicasException(name + " is being recovered from the WAL");
        }
        String reason = topics() == null ? AckEvents.TOPICS + " is invalid" : "the WAL upload is not running";
        long now = System.nanoTime();
        if (now - nextLogNanos >= 0) {
            nextLogNanos = now + LOG_PERIOD_NANOS;
            LOG.error("Durable acks are unavailable because {}; rejecting records for RF=1 partitions such as {} with "
                    + "NOT_ENOUGH_REPLICAS. Enable the upload and correct its configuration", reason, name);
        }
        return new NotEnoughReplicasException("Durable acks for " + name + " are unavailable because " + reason);
    }

    /** Throttles the transaction coordinator, which resends rejected markers without a backoff. */
    private void throttleMarkers() {
        long now = System.nanoTime();
        long last = pauseEnd.get();
        // Pause only once for all markers of a request.
        if (now - last > PAUSE_NANOS / 50 && pauseEnd.compareAndSet(last, now + PAUSE_NANOS)) {
            LockSupport.parkNanos(PAUSE_NANOS);
        }
    }

    /** Returns how far the log's high watermark may rise. */
    Object capHighWatermark(Object log, Object highWatermark) {
        try {
            LogState state = state(log);
            Object partition = partition(state.name);
            Object limit = partition == null ? frozen : limit(partition, log);
            if (limit == UNLIMITED || (long) hooks.messageOffset.invokeExact(highWatermark)
                    <= (long) hooks.messageOffset.invokeExact(limit)) {
                return highWatermark;
            }
            state.heldBack = true;
            return limit;
        } catch (Throwable e) {
            LOG.debug("Cannot determine the limit of a high watermark", e);
            return frozen; // The advice would suppress the exception and raise the high watermark.
        }
    }

    private Object limit(Object partition, Object log) throws Throwable {
        if (needsRecovery(partition, log)) {
            return frozen;
        }
        Object limit = state(log).limit;
        if (limit != null && uploading) { // An upload that is stopping may still set limits.
            return limit;
        }
        return mayBeRequired(partition, log) ? frozen : UNLIMITED;
    }

    /**
     * Whether all appends are rejected. Records with acks=1 would reuse offsets, or pile up above the high watermark.
     */
    boolean isBlocked(Object partition, Object log) throws Throwable {
        return needsRecovery(partition, log) || !isAvailable() && limit(partition, log) == frozen;
    }

    private boolean isAvailable() {
        return uploading && topics() != null;
    }

    /** See {@link LeaderPartition#requiresDurableAcks}. */
    boolean isRequired(Object partition, Object log) throws Throwable {
        return topics() != null && mayBeRequired(partition, log);
    }

    /** As isRequired, but every topic counts as selected while the selection is unknown. */
    private boolean mayBeRequired(Object partition, Object log) throws Throwable {
        LogState state = state(log);
        String topic = state.name.topic();
        if (topic.startsWith("__") || !isOnlyReplica(partition, state)) {
            return false;
        }
        List<Pattern> patterns = topics();
        return (patterns == null || patterns.stream().anyMatch(pattern -> pattern.matcher(topic).matches()))
                && !((AbstractConfig) (Object) hooks.logConfig.invokeExact(log))
                        .getList(TopicConfig.CLEANUP_POLICY_CONFIG).contains(TopicConfig.CLEANUP_POLICY_COMPACT);
    }

    /** Whether the partition has RF=1, or had durable acks and no added replica has joined the ISR yet. */
    private boolean isOnlyReplica(Object partition, LogState state) throws Throwable {
        return state.marked ? (int) hooks.size.invokeExact((Object) hooks.inSyncReplicaIds.invokeExact(partition)) <= 1
                : (boolean) hooks.isEmpty.invokeExact((Object) hooks.remoteReplicas.invokeExact(partition));
    }

    /** See {@link LeaderPartition#needsRecovery}. */
    boolean needsRecovery(Object partition, Object log) throws Throwable {
        LogState state = state(log);
        if (state.recovery.get() == RecoveryState.UNDECIDED) {
            boolean started = metadata.hasStarted(); // First, so that a final decision uses no stale input.
            boolean pending = state.marked ? isOnlyReplica(partition, state)
                    : mayBeRequired(partition, log) && !isNew(partition, state);
            if (!started) {
                return pending;
            }
            state.recovery.compareAndSet(RecoveryState.UNDECIDED,
                    pending ? RecoveryState.PENDING : RecoveryState.NOT_REQUIRED);
        }
        return state.recovery.get() == RecoveryState.PENDING;
    }

    /** Uses the cluster metadata, because a power failure may leave an old log empty or remove its directory. */
    private boolean isNew(Object partition, LogState state) throws Throwable {
        Object topicId = (Object) hooks.topicId.invokeExact(partition);
        return (boolean) hooks.isDefined.invokeExact(topicId)
                && metadata.isAssignedAfterStart((Uuid) (Object) hooks.get.invokeExact(topicId),
                        state.name.partition());
    }

    void markRecovered(Object log) throws Throwable {
        state(log).recovery.set(RecoveryState.RECOVERED);
    }

    boolean isMarked(Object log) throws Throwable {
        return state(log).marked;
    }

    private LogState state(Object log) throws Throwable {
        LogState state = states.get(log);
        if (state != null) {
            return state;
        }
        LogState created =
                new LogState((TopicPartition) (Object) forAcks.logName.invokeExact(log),
                        DurableMarker.exists(directory(log)));
        return states.computeIfAbsent(log, key -> created);
    }

    private Path directory(Object log) throws Throwable {
        return ((File) (Object) forAcks.logDirectory.invokeExact(log)).toPath();
    }

    /** Returns null if the partition is not online on this broker. */
    private Object partition(TopicPartition name) throws Throwable {
        Object partition = (Object) forAcks.onlinePartition.invokeExact(replicaManager, (Object) name);
        return (boolean) hooks.isDefined.invokeExact(partition) ? (Object) hooks.get.invokeExact(partition) : null;
    }

    /** See {@link LeaderPartition#markDurable}. The caller must not hold any of Kafka's locks. */
    void markDurable(Object partition, Object log, long offset) throws Throwable {
        LogState state = state(log);
        synchronized (state) {
            if (!state.marked && offset > 0) {
                DurableMarker.create(directory(log));
                state.marked = true;
            }
        }
        state.limit = (Object) hooks.offsetMetadata.invokeExact(log, offset);
        advanceHighWatermark(partition, log);
    }

    /** See {@link LeaderPartition#suspendDurableAcks}. */
    void suspend(Object partition, Object log) throws Throwable {
        state(log).limit = UNLIMITED;
        advanceHighWatermark(partition, log);
    }

    /** See {@link LeaderPartition#releaseAcks}. */
    void release(Object partition, Object log) throws Throwable {
        LogState state = state(log);
        boolean wasLimited = state.limit != null || state.heldBack;
        state.limit = null;
        if (!metadata.hasStarted() || limit(partition, log) != UNLIMITED) {
            return;
        }
        if (wasLimited) {
            state.heldBack = false;
            advanceHighWatermark(partition, log);
        }
        synchronized (state) {
            if (state.marked) {
                forAcks.flush.invokeExact(log, false); // Acknowledged records no longer depend on recovery.
                DurableMarker.delete(directory(log));
                state.marked = false;
            }
        }
    }

    /** Recomputes the high watermark and completes the delayed requests that wait for it. */
    private void advanceHighWatermark(Object partition, Object log) throws Throwable {
        Lock lock = lock(partition);
        boolean raised = false;
        lock.lock();
        try {
            if (isLogOf(partition, log)) {
                raised = (boolean) forAcks.raiseHighWatermark.invokeExact(partition, log, System.currentTimeMillis());
            }
        } finally {
            lock.unlock();
        }
        if (raised) {
            forAcks.completeDelayedRequests.invokeExact(partition);
        }
    }

    /** Whether this is still the leader's log, which may have moved to another disk. Requires the lock. */
    private boolean isLogOf(Object partition, Object log) throws Throwable {
        Object current = (Object) hooks.leaderLogIfLocal.invokeExact(partition);
        return (boolean) hooks.isDefined.invokeExact(current) && (Object) hooks.get.invokeExact(current) == log;
    }

    interface Change {
        void apply(KafkaHooks.ForAcks forAcks) throws Throwable;
    }

    /** Modifies a log under recovery, while excluding leader changes and log directory moves. */
    void change(LeaderPartition leader, Object partition, Object log, Change change) {
        HookCallException.call(() -> {
            // Kafka's lock order: futureLogLock, which the append also takes, before leaderIsrUpdateLock.
            synchronized ((Object) forAcks.futureLogLock.invokeExact(partition)) {
                Lock lock = lock(partition);
                lock.lock();
                try {
                    if (!leader.isStillLeader() || !isLogOf(partition, log)) {
                        throw new NotLeaderOrFollowerException(leader + " is no longer led by this broker");
                    }
                    if (!needsRecovery(partition, log)) {
                        throw new IllegalStateException(leader + " is already recovered");
                    }
                    change.apply(forAcks);
                } finally {
                    lock.unlock();
                }
            }
            return null;
        });
    }

    /** Returns the lock that excludes leader changes. */
    private Lock lock(Object partition) throws Throwable {
        return ((ReentrantReadWriteLock) (Object) forAcks.leaderIsrUpdateLock.invokeExact(partition)).readLock();
    }

    /** Drops the limits of all other logs, which may be truncated as followers. */
    void retain(Set<Object> logs) {
        states.forEach((log, state) -> {
            if (!logs.contains(log)) {
                state.limit = null;
            }
        });
    }

    void setBackpressure(Backpressure level) {
        backpressure = level;
    }

    /** See {@link Broker#setUploading}. */
    void setUploading(boolean running) {
        retain(Set.of());
        backpressure = Backpressure.NONE;
        uploading = running;
    }
}
