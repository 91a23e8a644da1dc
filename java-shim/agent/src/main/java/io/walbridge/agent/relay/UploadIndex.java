// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.relay;

import io.walbridge.agent.broker.LeaderPartition;
import io.walbridge.agent.relay.PartitionIndex.Plan;
import io.walbridge.agent.relay.PartitionIndex.Run;
import io.walbridge.agent.relay.hooks.FollowerFetches.Position;
import io.walbridge.agent.worker.Backoff;
import io.walbridge.agent.worker.WorkerLoop;
import org.apache.kafka.common.Uuid;
import org.apache.kafka.server.log.remote.storage.RemoteWalLogSegmentMetadata;

import java.time.Duration;
import java.util.ArrayList;
import java.util.Comparator;
import java.util.HashMap;
import java.util.HashSet;
import java.util.Iterator;
import java.util.List;
import java.util.Map;
import java.util.Queue;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ConcurrentLinkedQueue;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.locks.LockSupport;
import java.util.function.LongSupplier;

/**
 * Tracks which batches of the relayed leader partitions are stored, with a {@link PartitionIndex} for each partition. The upload
 * publishes its results here, and the followers' fetches get their plans here. Thread-safe.
 *
 * <p>The index thread, {@code walbridge-relay-index}, applies upload results and timeouts, and then completes the followers' delayed
 * fetches. Completing a fetch reads the log, so that thread must never be interrupted: an interrupt would close the log's files.
 *
 * <p>Withholding is <em>suspended</em> in two cases, and the records are then sent inline without being uploaded:
 * <ul>
 *   <li>An upload has timed out. The suspension lasts for a backoff period, which doubles with each timeout until an upload succeeds
 *       in time. A brief pause of the storage manager therefore costs few inline bytes, and a storage manager that is always slow
 *       receives few useless uploads.
 *   <li>The index thread is <em>overdue</em>: it has work, but makes no progress. Each fetch checks that by itself. A follower whose
 *       records are withheld counts as caught up, so neither Kafka nor the follower would notice that replication has stopped.
 * </ul>
 */
final class UploadIndex implements RelayIndex, WorkerLoop.Step {
    private static final Backoff SUSPENSION_BACKOFF = new Backoff(Duration.ofMillis(100), Duration.ofSeconds(5));
    /** How often the index thread checks for timeouts while records are withheld. */
    private static final long TICK_NANOS = TimeUnit.MILLISECONDS.toNanos(25);
    /** How long the index thread sleeps while nothing is withheld, unless an event wakes it. */
    private static final long IDLE_NANOS = TimeUnit.MINUTES.toNanos(1);

    private final Storage storage;
    private final long readerTimeoutNanos;
    private final LongSupplier nanoClock;
    private final Map<PartitionKey, TrackedPartition> partitions = new ConcurrentHashMap<>();
    /** Work that other threads have queued for the index thread. */
    private final Queue<Runnable> events = new ConcurrentLinkedQueue<>();
    private volatile Thread indexThread;
    /** Whether the index thread is waiting for an event, and no withheld records could time out meanwhile. */
    private volatile boolean isIdle = true;
    /** When the index thread last began a pass, or got work while it was idle. */
    private volatile long busySince;
    /** The end of the suspension after the latest timeout. */
    private volatile long suspendedUntil;

    // The remaining fields belong to the index thread.
    /** The partitions that may have withheld records. Each tick checks them for timeouts. */
    private final Set<TrackedPartition> activePartitions = new HashSet<>();
    /** The partitions whose delayed fetches must be retried at the end of the current pass. */
    private final Set<TrackedPartition> changedPartitions = new HashSet<>();
    private long tickedAt;
    /** The number of suspensions since an upload last succeeded in time. */
    private int consecutiveTimeouts;
    /** Whether withholding was possible at the end of the previous pass. */
    private boolean wasWithholding = true;

    private record PartitionKey(Uuid topicId, int partition) {
        PartitionKey(LeaderPartition leader) {
            this(leader.id().topicId(), leader.id().partition());
        }
    }

    /** The fetcher with which a follower has last read a partition, and the time of that read. */
    private record Reader(RemoteFetcher fetcher, long readAt) {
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
        /** The append listener is a field, because it must be the same object when it is removed. */
        final Runnable appendListener = this::activate;
        /** Whether the partition is in {@link #activePartitions}, or an event will add it. Further appends then queue no event. */
        volatile boolean isActive;

        TrackedPartition(LeaderPartition leader, long startOffset) {
            this.leader = leader;
            this.index = new PartitionIndex(startOffset);
        }

        /** Makes the index thread check this partition for timeouts. It runs after each append, on the appending thread. */
        void activate() {
            if (isActive) {
                return;
            }
            isActive = true;
            enqueue(() -> activePartitions.add(this));
            if (isIdle) { // Otherwise the next tick is soon enough.
                wake();
            }
        }
    }

    /** @param readerTimeout how long after its last read of a partition a fetcher still counts as its reader */
    UploadIndex(Storage storage, Duration readerTimeout, LongSupplier nanoClock) {
        this.storage = storage;
        this.readerTimeoutNanos = readerTimeout.toNanos();
        this.nanoClock = nanoClock;
        long now = nanoClock.getAsLong();
        suspendedUntil = now;
        tickedAt = now - TICK_NANOS; // The first tick is due at once.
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
        long now = nanoClock.getAsLong();
        return now - suspendedUntil < 0 || isOverdue(now);
    }

    /** Whether the index thread has work, and has not begun a pass for longer than records may be withheld. */
    private boolean isOverdue(long now) {
        return hasWork() && now - busySince > maxWithholdNanos() + TICK_NANOS;
    }

    private boolean hasWork() {
        return !isIdle || !events.isEmpty();
    }

    private long maxWithholdNanos() {
        return TimeUnit.MILLISECONDS.toNanos(storage.pacing().getWithholdMillis());
    }

    /**
     * Registers a fetcher as a reader of a partition, and returns what it receives from its position.
     *
     * @return null unless the partition is being uploaded in the leader epoch of the position
     */
    Plan plan(int followerId, RemoteFetcher fetcher, Position position, int maxBytes) {
        PartitionKey key = new PartitionKey(position.topicId(), position.partition());
        TrackedPartition partition = partitions.get(key);
        if (partition == null || partition.leader.leaderEpoch() != position.leaderEpoch()) {
            return null;
        }
        long now = nanoClock.getAsLong();
        // Register before reading any state, so that every later change also reaches this fetcher.
        partition.readers.put(followerId, new Reader(fetcher, now));
        String inlineReason = fetcher.isCatchingUp() ? Reasons.CATCH_UP : inlineReason();
        if (partitions.get(key) != partition) {
            return null; // The upload has ended meanwhile, possibly before the fetcher was registered.
        }
        return partition.index.plan(fetcher.id, position.offset(), maxBytes, inlineReason, now);
    }

    @Override
    public Duration interval() {
        return Duration.ofNanos(TimeUnit.MICROSECONDS.toNanos(storage.pacing().getUploadIntervalMicros()));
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
        partition.activate();
    }

    @Override
    public void end(LeaderPartition leader) {
        TrackedPartition partition = find(leader);
        if (partition == null) {
            return;
        }
        partitions.remove(new PartitionKey(leader));
        leader.removeOnAppend(partition.appendListener);
        enqueueAndWake(() -> changedPartitions.add(partition));
    }

    /** Returns the partition, or null unless it is being uploaded for this very leadership. */
    private TrackedPartition find(LeaderPartition leader) {
        TrackedPartition partition = partitions.get(new PartitionKey(leader));
        if (partition == null || !partition.leader.equals(leader)) {
            return null;
        }
        return partition;
    }

    private boolean isStillTracked(TrackedPartition partition) {
        return find(partition.leader) == partition;
    }

    @Override
    public List<Integer> readers(LeaderPartition leader, long endOffset) {
        TrackedPartition partition = find(leader);
        List<Integer> fetcherIds = new ArrayList<>(2);
        if (partition == null || isSuspended() || !partition.index.withholdsBelow(endOffset)) {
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

    /** All results are one event, so they are added before any fetch completes. A follower then reads each object only once. */
    @Override
    public void publish(List<Result> results) {
        if (isOverdue(nanoClock.getAsLong())) {
            return; // The queue would grow without limit while the index thread is stuck.
        }
        enqueueAndWake(() -> results.forEach(this::addResult));
    }

    /** Adds one upload result to its partition's index. It runs on the index thread. */
    private void addResult(Result result) {
        TrackedPartition partition = find(result.leader());
        if (partition == null || !partition.leader.isStillLeader()) {
            return; // The log may have been truncated during the upload.
        }
        String inlineReason = inlineReasonOf(result, partition);
        Map<Integer, RemoteWalLogSegmentMetadata> segments = segmentsWithinBacklog(result, partition);
        Run run = new Run(result.from(), result.to(), result.size(), segments, inlineReason, nanoClock.getAsLong());
        boolean isInTime = partition.index.add(run);
        if (!isInTime) {
            return;
        }
        changedPartitions.add(partition);
        boolean isStored = !result.segments().isEmpty();
        if (isStored) {
            consecutiveTimeouts = 0;
        }
    }

    /** Returns why the fetchers that get no pointer to a result receive its records inline. */
    private String inlineReasonOf(Result result, TrackedPartition partition) {
        if (result.inlineReason() != null) {
            return result.inlineReason();
        }
        // The upload skips records that have no readers. After a timeout, that is because nothing is withheld any more.
        boolean wasSkipped = result.segments().isEmpty();
        if (wasSkipped && (isSuspended() || !partition.index.withholdsBelow(result.to()))) {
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

    private void enqueueAndWake(Runnable event) {
        enqueue(event);
        wake();
    }

    private void enqueue(Runnable event) {
        if (!hasWork()) {
            busySince = nanoClock.getAsLong(); // The time that the thread has been idle must not make it overdue.
        }
        events.add(event);
    }

    /** Makes the index thread begin a pass. */
    void wake() {
        LockSupport.unpark(indexThread);
    }

    @Override
    public void runOnce() {
        indexThread = Thread.currentThread();
        process();
        if (events.isEmpty()) {
            long sleepNanos = isIdle ? IDLE_NANOS : tickedAt + TICK_NANOS - nanoClock.getAsLong();
            LockSupport.parkNanos(this, sleepNanos);
        }
    }

    /** Makes one pass of the index thread: it applies the events and the timeouts, and completes the affected fetches. */
    void process() {
        busySince = nanoClock.getAsLong();
        isIdle = false;
        for (Runnable event = events.poll(); event != null; event = events.poll()) {
            event.run();
        }

        long now = nanoClock.getAsLong();
        if (now - tickedAt >= TICK_NANOS) {
            tickedAt = now;
            tick(now);
        }

        boolean isWithholding = inlineReason() == null;
        if (wasWithholding && !isWithholding) {
            changedPartitions.addAll(activePartitions); // Their withheld records can now be sent inline.
        }
        wasWithholding = isWithholding;

        completeDelayedFetches();
        isIdle = activePartitions.isEmpty();
    }

    private void completeDelayedFetches() {
        List<TrackedPartition> changed = List.copyOf(changedPartitions);
        changedPartitions.clear();
        for (TrackedPartition partition : changed) {
            for (Reader reader : partition.readers.values()) {
                reader.fetcher.markReleased();
            }
        }
        for (TrackedPartition partition : changed) {
            partition.leader.completeDelayedRequests();
        }
    }

    /** Releases the records that have timed out, and deactivates the partitions that withhold nothing any more. */
    private void tick(long now) {
        long timeoutNanos = currentTimeoutNanos(now);
        boolean hasUploadTimedOut = false;
        Iterator<TrackedPartition> active = activePartitions.iterator();
        while (active.hasNext()) {
            TrackedPartition partition = active.next();
            LeaderPartition leader = partition.leader;
            // Clear the flag before reading the log end offset. An append that this read misses then activates the partition again.
            partition.isActive = false;
            long logEndOffset = leader.logEndOffset();

            boolean hasTimedOut = partition.index.releaseAndEvict(logEndOffset, leader.highWatermark(), timeoutNanos, now);
            if (hasTimedOut) {
                changedPartitions.add(partition);
                // A partition whose upload has ended times out without any fault of the storage manager.
                if (leader.isStillLeader() && isStillTracked(partition)) {
                    hasUploadTimedOut = true;
                }
            }
            if (partition.index.withholdsBelow(logEndOffset) && isStillTracked(partition)) {
                partition.isActive = true;
            } else {
                active.remove();
            }
        }
        if (hasUploadTimedOut && inlineReason() == null) {
            consecutiveTimeouts++;
            suspendedUntil = now + SUSPENSION_BACKOFF.delay(consecutiveTimeouts).toNanos();
        }
    }

    /** Returns how long records may be withheld. That time is shorter while the storage manager's heartbeat is missing. */
    private long currentTimeoutNanos(long now) {
        long timeoutNanos = maxWithholdNanos();
        long heartbeatTimeoutNanos = Storage.HEARTBEAT_TIMEOUT.toNanos();
        boolean isHeartbeatMissing = now - storage.lastHeartbeat() > heartbeatTimeoutNanos;
        return isHeartbeatMissing ? Math.min(timeoutNanos, heartbeatTimeoutNanos) : timeoutNanos;
    }
}
