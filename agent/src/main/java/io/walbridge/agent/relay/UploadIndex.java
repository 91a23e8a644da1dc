// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.relay;

import io.walbridge.agent.broker.LeaderPartition;
import io.walbridge.agent.relay.PartitionIndex.Plan;
import io.walbridge.agent.relay.PartitionIndex.Run;
import io.walbridge.agent.relay.hooks.FollowerFetches.Position;
import io.walbridge.agent.worker.WorkerLoop;
import org.apache.kafka.common.Uuid;
import org.apache.kafka.server.log.remote.storage.RemoteWalLogSegmentMetadata;

import java.time.Duration;
import java.util.ArrayList;
import java.util.Comparator;
import java.util.HashMap;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Map;
import java.util.Queue;
import java.util.Set;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.locks.LockSupport;
import java.util.function.LongSupplier;

/**
 * Tracks which batches of the relayed leader partitions are stored, with a {@link PartitionIndex} for each partition. The upload
 * publishes its results here, and the followers' fetches get their plans here. Thread-safe.
 *
 * <p><b>The fetch path enforces the deadline of withheld records.</b> It needs only Kafka's own log end offset and the clock, so the
 * deadline holds whichever thread of the agent is blocked or out of date. Nothing else would notice such a fault, because a follower
 * whose records are withheld counts as caught up.
 *
 * <p>A fetch that finds its records overdue <em>suspends</em> the withholding. All records are then sent inline without being uploaded.
 * A {@link Suspension} is short after a brief pause of the storage manager, and grows while the uploads lose money.
 *
 * <p>The index thread, {@code walbridge-relay-index}, applies the upload results. It also wakes the followers' delayed fetches after
 * a result and at a deadline. Without that thread, they wake at the partition's next append, or at the end of their long poll.
 * Completing a fetch reads the log, so that thread must never be interrupted: an interrupt would close the log's files.
 */
final class UploadIndex implements RelayIndex, WorkerLoop.Step {
    /** How often the index thread checks the deadlines while some are pending. */
    private static final long TICK_NANOS = TimeUnit.MILLISECONDS.toNanos(25);
    /** How long the index thread sleeps while no deadline is pending, unless another thread wakes it. */
    private static final long IDLE_NANOS = TimeUnit.MINUTES.toNanos(1);
    /** Limits the memory while the index thread is blocked. Further results are dropped, so their records become overdue. */
    private static final int MAX_QUEUED_UPLOADS = 256;
    /** Also limits that memory. The delayed fetches of further partitions return at the end of their long poll. */
    static final int MAX_ENDED_PARTITIONS = 10_000;

    private final Storage storage;
    private final long readerTimeoutNanos;
    private final LongSupplier nanoClock;
    private final Suspension suspension;
    private final Map<PartitionKey, TrackedPartition> partitions = new ConcurrentHashMap<>();
    /** The uploads whose results the index thread has not applied yet. */
    private final Queue<FinishedUpload> finishedUploads = new LinkedBlockingQueue<>(MAX_QUEUED_UPLOADS);
    /** The partitions with a pending deadline. Each tick checks them. */
    private final Set<TrackedPartition> activePartitions = ConcurrentHashMap.newKeySet();
    /** The partitions whose upload has ended since the index thread's last pass. */
    private final BlockingQueue<TrackedPartition> endedPartitions = new LinkedBlockingQueue<>(MAX_ENDED_PARTITIONS);
    private volatile Thread indexThread;
    /** Whether the index thread may be sleeping for longer than a tick. */
    private volatile boolean isIdle = true;

    // The remaining fields belong to the index thread.
    /** The partitions whose delayed fetches the current pass must retry. */
    private final Set<TrackedPartition> changedPartitions = new LinkedHashSet<>();
    private long tickedAt;
    /** Whether withholding was possible at the end of the previous pass. */
    private boolean wasWithholding = true;

    private record FinishedUpload(List<Result> results, long finishedAt) {}

    private record PartitionKey(Uuid topicId, int partition) {
        PartitionKey(LeaderPartition leader) {
            this(leader.id().topicId(), leader.id().partition());
        }
    }

    /**
     * A follower's latest read of a partition.
     *
     * @param logEndOffset returns the end of the log that Kafka serves now. After a move to another log directory, that is not the
     *     log that the upload reads.
     */
    private record Reader(RemoteFetcher fetcher, long fetchOffset, LongSupplier logEndOffset, long readAt) {
        /** Whether the fetcher has been active after the given time, and would use a pointer to new records. */
        boolean awaitsUpload(long since) {
            return readAt - since > 0 && fetcher.acceptsPointers(since) && !fetcher.isCatchingUp();
        }
    }

    /** A partition that is being uploaded, in one leader epoch. */
    private final class TrackedPartition {
        final LeaderPartition leader;
        final PartitionIndex index;
        /** The readers, by the follower's broker id. */
        final Map<Integer, Reader> readers = new ConcurrentHashMap<>();
        /**
         * Runs on Kafka's appending thread, before Kafka retries the delayed fetches. It is a field, because it must be the same
         * object when it is removed.
         */
        final Runnable appendListener = () -> releaseOverdueReaders(this);

        TrackedPartition(LeaderPartition leader, long startOffset) {
            this.leader = leader;
            this.index = new PartitionIndex(startOffset);
        }
    }

    /** @param readerTimeout how long after its last read of a partition a fetcher still counts as its reader */
    UploadIndex(Storage storage, Duration readerTimeout, LongSupplier nanoClock) {
        this.storage = storage;
        this.readerTimeoutNanos = readerTimeout.toNanos();
        this.nanoClock = nanoClock;
        long now = nanoClock.getAsLong();
        suspension = new Suspension(now);
        tickedAt = now - TICK_NANOS; // The first tick is due at once.
    }

    /** Limits the length of future suspensions. */
    void setMaxSuspension(Duration max) {
        suspension.setMaxLength(max);
    }

    /** Returns why new records are sent inline now, or null if they are withheld until they are stored. */
    String inlineReason() {
        String declinedReason = storage.pacing().getInlineReason();
        if (!declinedReason.isEmpty()) {
            return declinedReason;
        }
        return isSuspended() ? Reasons.UPLOAD_TIMEOUT : null;
    }

    private boolean isSuspended() {
        return suspension.isActive(nanoClock.getAsLong());
    }

    /**
     * Registers a fetcher as a reader of a partition, and returns what it receives from its position.
     *
     * @param logEndOffset returns the current end of Kafka's log
     * @return null unless the partition is being uploaded in the leader epoch of the position
     */
    Plan plan(int followerId, RemoteFetcher fetcher, Position position, int maxBytes, LongSupplier logEndOffset) {
        PartitionKey key = new PartitionKey(position.topicId(), position.partition());
        TrackedPartition partition = partitions.get(key);
        if (partition == null || partition.leader.leaderEpoch() != position.leaderEpoch()) {
            return null;
        }
        long now = nanoClock.getAsLong();
        Reader reader = new Reader(fetcher, position.offset(), logEndOffset, now);
        // Register before reading any state, so that every later change also reaches this fetcher.
        partition.readers.put(followerId, reader);
        boolean isOverdue = checkDeadline(partition, reader, now);
        // Nothing is withheld from a fetcher that is catching up, and a leader change is no fault of the upload.
        if (isOverdue && !fetcher.isCatchingUp() && partition.leader.isStillLeader()) {
            suspend(now);
        }
        String inlineReason = fetcher.isCatchingUp() ? Reasons.CATCH_UP : inlineReason();
        if (partitions.get(key) != partition) {
            return null; // The upload has ended meanwhile, possibly before the fetcher was registered.
        }
        return partition.index.plan(fetcher.id, position.offset(), maxBytes, inlineReason, now);
    }

    /** Updates a partition's deadlines from Kafka's log, and returns whether the next records of a reader are overdue. */
    private boolean checkDeadline(TrackedPartition partition, Reader reader, long now) {
        boolean isPending = partition.index.updateDeadlines(reader.logEndOffset.getAsLong(), currentLimitNanos(now), now);
        if (isPending) {
            activate(partition);
        }
        return partition.index.isOverdue(reader.fetchOffset);
    }

    /** Makes the next tick check a partition. */
    private void activate(TrackedPartition partition) {
        boolean isNew = activePartitions.add(partition);
        if (isNew && isIdle) {
            wake();
        }
    }

    /** Lets the delayed fetches whose records are overdue leave the purgatory, and returns whether there are any. */
    private boolean releaseOverdueReaders(TrackedPartition partition) {
        long now = nanoClock.getAsLong();
        boolean hasOverdueReader = false;
        for (Reader reader : partition.readers.values()) {
            if (checkDeadline(partition, reader, now)) {
                reader.fetcher.markReleased();
                hasOverdueReader = true;
            }
        }
        return hasOverdueReader;
    }

    private Duration withholdingLimit() {
        return Duration.ofMillis(storage.pacing().getWithholdMillis());
    }

    /** Returns how long records may be withheld now. That time is shorter while the storage manager's heartbeat is missing. */
    private long currentLimitNanos(long now) {
        long limitNanos = withholdingLimit().toNanos();
        long heartbeatTimeoutNanos = Storage.HEARTBEAT_TIMEOUT.toNanos();
        boolean isHeartbeatMissing = now - storage.lastHeartbeat() > heartbeatTimeoutNanos;
        return isHeartbeatMissing ? Math.min(limitNanos, heartbeatTimeoutNanos) : limitNanos;
    }

    /** Suspends the withholding after a timeout, unless nothing is withheld anyway. */
    private void suspend(long now) {
        if (inlineReason() == null) {
            suspension.begin(withholdingLimit(), now);
            wake(); // The fetches of the other followers need not wait either.
        }
    }

    @Override
    public Duration interval() {
        return Duration.ofNanos(TimeUnit.MICROSECONDS.toNanos(storage.pacing().getCopyIntervalMicros()));
    }

    @Override
    public int objectBytes() {
        return storage.pacing().getObjectBytes();
    }

    @Override
    public boolean copiesPerReader() {
        return storage.pacing().getCopyPerReader();
    }

    @Override
    public void begin(LeaderPartition leader, long startOffset) {
        TrackedPartition partition = new TrackedPartition(leader, startOffset);
        partitions.put(new PartitionKey(leader), partition);
        leader.onAppend(partition.appendListener);
    }

    @Override
    public void end(LeaderPartition leader) {
        TrackedPartition partition = find(leader);
        if (partition == null) {
            return;
        }
        partitions.remove(new PartitionKey(leader));
        leader.removeOnAppend(partition.appendListener);
        activePartitions.remove(partition);
        if (endedPartitions.offer(partition)) {
            wake();
        }
    }

    /** Returns the partition, or null unless it is being uploaded for this very leadership. */
    private TrackedPartition find(LeaderPartition leader) {
        TrackedPartition partition = partitions.get(new PartitionKey(leader));
        if (partition == null || !partition.leader.equals(leader)) {
            return null;
        }
        return partition;
    }

    @Override
    public List<Integer> readers(LeaderPartition leader, long endOffset) {
        TrackedPartition partition = find(leader);
        List<Integer> fetcherIds = new ArrayList<>(2);
        if (partition == null || isSuspended() || partition.index.isPastDeadline(endOffset)) {
            return fetcherIds;
        }
        long since = nanoClock.getAsLong() - readerTimeoutNanos;
        for (Reader reader : partition.readers.values()) {
            if (reader.awaitsUpload(since)) {
                fetcherIds.add(reader.fetcher.id);
            }
        }
        fetcherIds.sort(Comparator.naturalOrder());
        return fetcherIds;
    }

    /** The index thread adds all results before it completes any fetch. A follower then reads each object only once. */
    @Override
    public void publish(List<Result> results) {
        if (finishedUploads.offer(new FinishedUpload(results, nanoClock.getAsLong()))) {
            wake();
        }
    }

    /** Adds the results of an upload to the indexes of their partitions. It runs on the index thread. */
    private void apply(FinishedUpload upload) {
        boolean isStoredInTime = false;
        for (Result result : upload.results) {
            TrackedPartition partition = find(result.leader());
            if (partition == null || !partition.leader.isStillLeader()) {
                continue; // The log may have been truncated during the upload.
            }
            String inlineReason = inlineReasonOf(result, partition);
            Map<Integer, RemoteWalLogSegmentMetadata> segments = segmentsWithinBacklog(result, partition);
            Run run = new Run(result.from(), result.to(), result.size(), segments, inlineReason, upload.finishedAt);
            partition.index.add(run, partition.leader.highWatermark(), nanoClock.getAsLong());
            changedPartitions.add(partition);
            if (!result.segments().isEmpty() && !partition.index.isPastDeadline(result.to())) {
                isStoredInTime = true;
            }
        }
        if (isStoredInTime && !isSuspended()) {
            suspension.recordUploadInTime(interval(), withholdingLimit(), upload.finishedAt);
        }
    }

    /** Returns why the fetchers that get no pointer to a result receive its records inline. */
    private String inlineReasonOf(Result result, TrackedPartition partition) {
        if (result.inlineReason() != null) {
            return result.inlineReason();
        }
        // The upload skips records that have no readers. After a timeout, that is because nothing is withheld any more.
        boolean wasSkipped = result.segments().isEmpty();
        if (wasSkipped && (isSuspended() || partition.index.isPastDeadline(result.to()))) {
            return Reasons.UPLOAD_TIMEOUT;
        }
        return Reasons.CATCH_UP;
    }

    /** Adds a result to the backlog of its readers, and returns its segments without those of the fetchers that are catching up. */
    private static Map<Integer, RemoteWalLogSegmentMetadata> segmentsWithinBacklog(Result result, TrackedPartition partition) {
        Map<Integer, RemoteWalLogSegmentMetadata> segments = new HashMap<>(result.segments());
        for (Reader reader : partition.readers.values()) {
            RemoteFetcher fetcher = reader.fetcher;
            if (!segments.containsKey(fetcher.id)) {
                continue;
            }
            boolean fits = fetcher.addBacklog(result.size());
            if (!fits) {
                segments.remove(fetcher.id);
            }
        }
        return segments;
    }

    /** Makes the index thread begin a pass. */
    void wake() {
        LockSupport.unpark(indexThread);
    }

    @Override
    public void runOnce() {
        indexThread = Thread.currentThread();
        process();
        isIdle = true; // It is set before the check, so that a partition that is activated after the check wakes this thread.
        if (!activePartitions.isEmpty()) {
            isIdle = false;
        }
        // A lock that the pass has waited for can have consumed the permit of a wake-up.
        if (finishedUploads.isEmpty() && endedPartitions.isEmpty()) {
            long sleepNanos = isIdle ? IDLE_NANOS : tickedAt + TICK_NANOS - nanoClock.getAsLong();
            LockSupport.parkNanos(this, sleepNanos);
        }
    }

    /** Makes one pass of the index thread: it applies the results, checks the deadlines, and completes the affected fetches. */
    void process() {
        for (FinishedUpload upload = finishedUploads.poll(); upload != null; upload = finishedUploads.poll()) {
            apply(upload);
        }
        endedPartitions.drainTo(changedPartitions);

        boolean isWithholding = inlineReason() == null;
        if (wasWithholding && !isWithholding) {
            changedPartitions.addAll(activePartitions); // Their withheld records can now be sent inline.
        }
        wasWithholding = isWithholding;

        long now = nanoClock.getAsLong();
        if (now - tickedAt >= TICK_NANOS) {
            tickedAt = now;
            tick();
        }
        completeDelayedFetches();
    }

    /** Checks the deadlines. That check activates a partition again if it still has a pending deadline. */
    private void tick() {
        for (TrackedPartition partition : drain(activePartitions)) {
            boolean isStillTracked = find(partition.leader) == partition;
            if (isStillTracked && releaseOverdueReaders(partition)) {
                changedPartitions.add(partition);
            }
        }
    }

    private void completeDelayedFetches() {
        List<TrackedPartition> changed = drain(changedPartitions);
        for (TrackedPartition partition : changed) {
            for (Reader reader : partition.readers.values()) {
                reader.fetcher.markReleased();
            }
        }
        for (TrackedPartition partition : changed) {
            partition.leader.completeDelayedRequests();
        }
    }

    /** Removes and returns the elements of a set, to which other threads may be adding. */
    private static List<TrackedPartition> drain(Set<TrackedPartition> set) {
        List<TrackedPartition> drained = List.copyOf(set);
        drained.forEach(set::remove);
        return drained;
    }
}
