// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.durable;

import io.walbridge.agent.broker.Broker.Backpressure;
import io.walbridge.agent.broker.BrokerEvents;
import io.walbridge.agent.broker.LeaderPartition;
import io.walbridge.agent.broker.LeaderPartition.RecoveryGoal;
import io.walbridge.agent.broker.LogHooks;
import io.walbridge.agent.durable.AckState.Phase;
import io.walbridge.agent.hook.HookCallException;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.config.AbstractConfig;
import org.apache.kafka.common.config.TopicConfig;
import org.apache.kafka.common.errors.NotEnoughReplicasException;
import org.apache.kafka.common.errors.NotLeaderOrFollowerException;
import org.apache.kafka.common.errors.OutOfOrderSequenceException;
import org.apache.kafka.common.protocol.Errors;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

import java.io.File;
import java.nio.file.Path;
import java.util.Collections;
import java.util.List;
import java.util.Map;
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
 * the upload. It applies each log's {@link AckState} to Kafka (ADR 31).
 *
 * <p>This class fails closed: it determines which logs require durable acks independently of the upload, rejects
 * their clients until they are recovered, and rejects their appends while the upload is not running.
 */
public final class DurableAcks {
    private static final short ACKS_ALL = -1;
    private static final long PAUSE_NANOS = 50_000_000;
    private static final long LOG_PERIOD_NANOS = TimeUnit.SECONDS.toNanos(30);

    private static final Logger LOG = LoggerFactory.getLogger(DurableAcks.class);

    private final LogHooks hooks;
    private final AckHooks forAcks;
    private final Object replicaManager;
    private final ReplicaMetadata metadata;
    private final DurableTopics topics;
    /** The limit of a log whose high watermark must not move. */
    private final Object frozen;
    private final Object notLeaderResult;
    /** By UnifiedLog. */
    private final Map<Object, LogState> states = Collections.synchronizedMap(new WeakHashMap<>());
    private final MetadataFreshness freshness = new MetadataFreshness(System.nanoTime());
    private volatile boolean uploading;
    private volatile Backpressure backpressure = Backpressure.NONE;
    private final AtomicLong pauseEnd = new AtomicLong(System.nanoTime());
    private volatile long nextLogNanos = System.nanoTime();
    /** The inputs of the last {@link #markLeaders}. Used only on the metadata thread. */
    private Object seenTopics;
    private List<Pattern> seenPatterns;

    private static final class LogState {
        final TopicPartition name;
        final AtomicReference<AckState> acks = new AtomicReference<>(AckState.UNGUARDED);
        /** Whether the log has a {@link DurableMarker}, or needs one. Changed under this object's lock. */
        volatile boolean marked;
        /** Whether the marker survives a power failure. Guarded by this object's lock. */
        boolean synced;
        /** Whether the log is known not to depend on the WAL, unless it is marked. */
        volatile boolean released;
        /** Whether the high watermark was held back since the last release. */
        volatile boolean heldBack;

        LogState(TopicPartition name, Path directory) {
            this.name = name;
            marked = DurableMarker.exists(directory);
            released = DurableMarker.isReleased(directory);
        }
    }

    public DurableAcks(LogHooks hooks, AckHooks forAcks, Object replicaManager, ReplicaMetadata metadata) {
        this.hooks = hooks;
        this.replicaManager = replicaManager;
        this.metadata = metadata;
        topics = new DurableTopics(metadata);
        this.forAcks = forAcks;
        frozen = HookCallException.call(() -> (Object) forAcks.unknownOffset.invokeExact());
        notLeaderResult = HookCallException.call(() -> forAcks.tuple.getConstructor(Object.class, Object.class)
                .newInstance(false, Errors.NOT_LEADER_OR_FOLLOWER));
    }

    public ReplicaMetadata metadata() {
        return metadata;
    }

    /** The result with which Kafka fails a waiting produce request after a leader change. */
    public Object notLeaderResult() {
        return notLeaderResult;
    }

    /** The patterns of the topics with durable acks, or null if they are unknown. */
    public List<Pattern> topics() {
        return topics.patterns();
    }

    /**
     * Returns the retriable error with which an append is rejected, or null.
     *
     * @param fromClient false for the markers that end transactions
     */
    public RuntimeException appendError(Object partition, boolean fromClient, int requiredAcks) {
        try {
            Object leaderLog = (Object) hooks.leaderLogIfLocal.invokeExact(partition);
            if (!(boolean) hooks.isDefined.invokeExact(leaderLog)) {
                // Do not defer to Kafka, which would append if the broker became leader after this check.
                return new NotLeaderOrFollowerException("not the leader of " + hooks.topicPartition.invoke(partition));
            }
            Object log = (Object) hooks.get.invokeExact(leaderLog);
            Phase phase = observe(partition, log).phase();
            if (phase == Phase.UNGUARDED) {
                return null;
            }
            if (phase == Phase.RECOVERING || !isAvailable()) {
                if (!fromClient) {
                    throttleMarkers();
                }
                return blockedError(state(log).name);
            }
            if (fromClient && isRefused(log)) {
                return new NotEnoughReplicasException(state(log).name + ": " + AckEvents.TIERED);
            }
            boolean rejects = backpressure == Backpressure.REJECT_ALL
                    || backpressure == Backpressure.REJECT_ACKS_ALL && requiredAcks == ACKS_ALL;
            return rejects && fromClient
                    ? new NotEnoughReplicasException("The backup backlog is too large") : null;
        } catch (Throwable e) {
            // The advice would suppress the exception and append.
            return new NotEnoughReplicasException("Cannot determine whether durable acks apply", e);
        }
    }

    /** Runs on the metadata thread after each update. */
    void onMetadataApplied() {
        freshness.onUpdate(System.nanoTime());
        markLeaders();
    }

    /**
     * Returns the sequence error of an append, or a retriable one if the log may be stale. A leader that has missed its
     * replacement lacks the records that its successor stored. After a sequence error, an idempotent producer would bump its
     * epoch and send those again.
     */
    RuntimeException sequenceError(Object partition, OutOfOrderSequenceException error) {
        if (freshness.isCurrent(System.nanoTime()) || !isGuarded(partition)) {
            return error;
        }
        LOG.info("Asking a producer to retry, because this broker's metadata may be stale: {}", error.getMessage());
        return new NotLeaderOrFollowerException("This broker's metadata may be stale");
    }

    /** Whether a partition has durable acks, or that is unknown. */
    private boolean isGuarded(Object partition) {
        try {
            Object log = (Object) hooks.leaderLogIfLocal.invokeExact(partition);
            return !(boolean) hooks.isDefined.invokeExact(log)
                    || observe(partition, (Object) hooks.get.invokeExact(log)).phase() != Phase.UNGUARDED;
        } catch (Throwable e) {
            LOG.debug("Cannot determine whether durable acks apply", e);
            return true;
        }
    }

    private RuntimeException blockedError(TopicPartition name) {
        if (isAvailable()) {
            return new NotEnoughReplicasException(name + " is being recovered from the WAL");
        }
        String reason = topics() == null ? AckEvents.TOPICS + " is invalid, or a removed name of it is set"
                : "the backup is not running";
        long now = System.nanoTime();
        if (now - nextLogNanos >= 0) {
            nextLogNanos = now + LOG_PERIOD_NANOS;
            LOG.error("Durable acks are unavailable because {}; rejecting records for RF=1 partitions such as {} with "
                    + "NOT_ENOUGH_REPLICAS. Enable the backup and correct its configuration", reason, name);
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
    public Object capHighWatermark(Object log, Object highWatermark) {
        try {
            LogState state = state(log);
            Object partition = partition(state.name);
            AckState acks = partition == null ? null : observe(partition, log);
            if (acks == AckState.UNGUARDED) {
                return highWatermark;
            }
            Object limit = acks == null || acks.limit() == null || !uploading ? frozen : acks.limit();
            if ((long) hooks.messageOffset.invokeExact(highWatermark)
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

    private AckState observe(Object partition, Object log) throws Throwable {
        LogState state = state(log);
        AckState acks = state.acks.get();
        int epoch = (int) hooks.getLeaderEpoch.invokeExact(partition);
        // The first condition only saves the cost of the others.
        return acks.observe(epoch, acks.isRecoveredIn(epoch) || mayBeRequired(log)
                || (state.marked || mayBeLost(state, log, epoch)) && isOnlyCopy(state));
    }

    /**
     * Whether the log is empty for an unknown reason. A new disk or replica has no marker, although its partition may
     * have had durable acks until the broker started or was elected.
     */
    private boolean mayBeLost(LogState state, Object log, int epoch) throws Throwable {
        return !state.released && epoch > 0 && (long) hooks.logEndOffset.invokeExact(log) == 0
                && !state.name.topic().startsWith("__");
    }

    /** See {@link LeaderPartition#isRefused}. */
    public boolean isRefused(Object log) throws Throwable {
        return (boolean) hooks.remoteLogEnabled.invokeExact(log) && isRequired(log);
    }

    /**
     * A changed reassignment can make an RF=1 partition look replicated before any follower has its records, so a marked
     * log remains the only copy until one has joined the ISR.
     */
    private boolean isOnlyCopy(LogState state) {
        return metadata.isUnreplicated(state.name) || state.marked && !metadata.hasFollowerInSync(state.name);
    }

    /**
     * Whether all appends are rejected. Records with acks=1 would reuse offsets, or pile up above the high watermark.
     */
    public boolean isBlocked(Object partition, Object log) throws Throwable {
        Phase phase = observe(partition, log).phase();
        return phase == Phase.RECOVERING || phase != Phase.UNGUARDED && (!isAvailable() || isRefused(log));
    }

    /** Whether a Partition, or the partition of a UnifiedLog, is led by this broker and awaits recovery. */
    public boolean isRecovering(Object partitionOrLog) {
        try {
            Object partition = forAcks.partition.isInstance(partitionOrLog) ? partitionOrLog
                    : partition(state(partitionOrLog).name);
            Object log = partition == null ? null : (Object) hooks.leaderLogIfLocal.invokeExact(partition);
            return log != null && (boolean) hooks.isDefined.invokeExact(log)
                    && needsRecovery(partition, (Object) hooks.get.invokeExact(log));
        } catch (Throwable e) {
            LOG.debug("Cannot determine whether a log awaits recovery", e);
            return true;
        }
    }

    private boolean isAvailable() {
        return uploading && topics() != null;
    }

    /** See {@link LeaderPartition#requiresDurableAcks}. */
    public boolean isRequired(Object log) throws Throwable {
        return topics() != null && mayBeRequired(log);
    }

    /** As isRequired, but every topic counts as selected while the selection is unknown. */
    private boolean mayBeRequired(Object log) throws Throwable {
        LogState state = state(log);
        TopicPartition name = state.name;
        if (name.topic().startsWith("__") || !isOnlyCopy(state)) {
            return false;
        }
        List<Pattern> patterns = topics();
        return (patterns == null || patterns.stream().anyMatch(pattern -> pattern.matcher(name.topic()).matches()))
                && !((AbstractConfig) (Object) hooks.logConfig.invokeExact(log))
                        .getList(TopicConfig.CLEANUP_POLICY_CONFIG).contains(TopicConfig.CLEANUP_POLICY_COMPACT);
    }

    /** See {@link LeaderPartition#needsRecovery}. */
    public boolean needsRecovery(Object partition, Object log) throws Throwable {
        return observe(partition, log).phase() == Phase.RECOVERING;
    }

    public void markRecovered(Object log, int leaderEpoch) throws Throwable {
        state(log).acks.updateAndGet(acks -> acks.recovered(leaderEpoch));
    }

    private LogState state(Object log) throws Throwable {
        LogState state = states.get(log);
        if (state != null) {
            return state;
        }
        LogState created = new LogState((TopicPartition) (Object) forAcks.logName.invokeExact(log), directory(log));
        BrokerEvents.deltaApplied(); // A log that has moved to another directory needs recovery, without any event.
        return states.computeIfAbsent(log, key -> created);
    }

    /** Returns the offset after the last batch of a LogSegment. */
    public long nextOffset(Object segment) throws Throwable {
        return (long) forAcks.nextOffset.invokeExact(segment);
    }

    public Path directory(Object log) throws Throwable {
        return ((File) (Object) forAcks.logDirectory.invokeExact(log)).toPath();
    }

    /** Returns null if the partition is not online on this broker. */
    private Object partition(TopicPartition name) throws Throwable {
        Object partition = (Object) forAcks.onlinePartition.invokeExact(replicaManager, (Object) name);
        return (boolean) hooks.isDefined.invokeExact(partition) ? (Object) hooks.get.invokeExact(partition) : null;
    }

    /** See {@link LeaderPartition#markDurable}. The caller must not hold any of Kafka's locks. */
    public void markDurable(Object partition, Object log, int leaderEpoch, long offset) throws Throwable {
        syncMarker(log);
        Object limit = (Object) hooks.offsetMetadata.invokeExact(log, offset);
        state(log).acks.updateAndGet(acks -> acks.uploaded(leaderEpoch, limit));
        advanceHighWatermark(partition, log);
    }

    /** See {@link LeaderPartition#markRecovering}. */
    public RecoveryGoal markRecovering(Object log) throws Throwable {
        LogState state = state(log);
        boolean required = isRequired(log);
        synchronized (state) {
            if (required || state.marked) {
                syncMarker(log);
            }
            return required || mayBeRequired(log) ? RecoveryGoal.GUARD
                    : state.marked ? RecoveryGoal.RELEASE : RecoveryGoal.RELEASE_IF_CLAIMED;
        }
    }

    /**
     * Marks the leaders' logs that require durable acks, so that no later change of configuration or replicas opens one
     * before its recovery. It runs on the metadata thread, which applies those changes, and therefore does not sync.
     * Until the broker has started, its metadata may be stale and its dynamic configuration missing.
     */
    public void markLeaders() {
        Object image = metadata.topics();
        List<Pattern> patterns = topics();
        if (!metadata.hasStarted() || image == seenTopics && patterns == seenPatterns) {
            return;
        }
        for (Object partition : metadata.leaderPartitions()) {
            try {
                Object log = (Object) hooks.leaderLogIfLocal.invokeExact(partition);
                if ((boolean) hooks.isDefined.invokeExact(log)) {
                    mark(partition, (Object) hooks.get.invokeExact(log));
                }
            } catch (Throwable e) {
                LOG.debug("Cannot mark a log", e); // Its recovery retries, and reports the error.
            }
        }
        seenTopics = image;
        seenPatterns = patterns;
    }

    private void mark(Object partition, Object log) throws Throwable {
        LogState state = state(log);
        if (!state.marked && isRequired(log)) {
            synchronized (state) {
                state.marked = true;
                DurableMarker.create(directory(log));
            }
        } else if (!state.marked && !state.released && (int) hooks.getLeaderEpoch.invokeExact(partition) == 0
                && metadata.isUnreplicated(state.name)) {
            synchronized (state) {
                if (!state.marked) { // A new partition has no history, so it needs no daemon after a restart.
                    state.released = true;
                    DurableMarker.release(directory(log));
                }
            }
        }
    }

    private void syncMarker(Object log) throws Throwable {
        LogState state = state(log);
        synchronized (state) {
            if (!state.synced) {
                state.marked = true;
                DurableMarker.createAndSync(directory(log));
                state.synced = true;
            }
        }
    }

    /** See {@link LeaderPartition#releaseAcks}. */
    public void release(Object partition, Object log) throws Throwable {
        LogState state = state(log);
        if (!metadata.hasStarted() || mayBeRequired(log) || needsRecovery(partition, log)) {
            return;
        }
        if (state.marked && isOnlyCopy(state)) {
            state.acks.set(AckState.UNGUARDED); // The marker now requires a recovery, which stores the release.
        } else {
            open(partition, log, state.marked);
        }
    }

    /** See {@link LeaderPartition#markReleased}. */
    public void markReleased(Object partition, Object log) throws Throwable {
        open(partition, log, true);
    }

    private void open(Object partition, Object log, boolean releasesMarker) throws Throwable {
        LogState state = state(log);
        if (releasesMarker) {
            synchronized (state) {
                forAcks.flush.invokeExact(log, false); // Acknowledged records no longer depend on recovery.
                state.synced = false;
                DurableMarker.release(directory(log));
                state.released = true;
                state.marked = false;
            }
        }
        state.acks.set(AckState.UNGUARDED);
        if (state.heldBack) {
            state.heldBack = false;
            advanceHighWatermark(partition, log);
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

    /**
     * Marks the log, which is no longer empty afterwards, and fails the waiting produce requests. Kafka fails them
     * only when it becomes a follower, which it skips if it loses and regains leadership in one metadata delta.
     */
    public void prepareTruncation(Object partition, Object log) throws Throwable {
        syncMarker(log);
        forAcks.completeDelayedRequests.invokeExact(partition);
    }

    public interface Change {
        void apply(AckHooks forAcks) throws Throwable;
    }

    /** Modifies a log under recovery, while excluding leader changes and log directory moves. */
    public void change(LeaderPartition leader, Object partition, Object log, Change change) {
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

    public void setBackpressure(Backpressure level) {
        backpressure = level;
    }

    /** See {@link Broker#setUploading}. */
    public void setUploading(boolean running) {
        backpressure = Backpressure.NONE;
        uploading = running;
    }
}
