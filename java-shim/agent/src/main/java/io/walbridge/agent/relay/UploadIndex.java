// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.relay;

import io.walbridge.agent.broker.LeaderPartition;
import io.walbridge.agent.relay.PartitionIndex.Plan;
import io.walbridge.agent.relay.PartitionIndex.Run;
import io.walbridge.agent.relay.hooks.FollowerFetches.Position;
import io.walbridge.agent.upload.RelayIndex;
import io.walbridge.agent.worker.Backoff;
import io.walbridge.agent.worker.WorkerLoop;
import org.apache.kafka.common.Uuid;
import org.apache.kafka.server.log.remote.storage.RemoteWalLogSegmentMetadata;

import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.HashSet;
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
 * Tracks which batches of the relayed leader partitions are stored. Its thread applies upload results and timeouts, and
 * then completes the followers' delayed fetches. That reads logs, so the thread must never be interrupted.
 *
 * <p>After a timeout, nothing is withheld or uploaded for a backoff period, which an upload in time resets. A pause
 * therefore costs few inline bytes, and a slow storage manager few late copies.
 *
 * <p>Nothing is withheld either while the thread is overdue. Each fetch checks that by itself, because a withheld follower
 * counts as caught up, so neither Kafka nor the follower would notice that replication has stopped.
 */
final class UploadIndex implements RelayIndex, WorkerLoop.Step {
    private static final Backoff BACKOFF = new Backoff(Duration.ofMillis(100), Duration.ofSeconds(5));
    private static final long TICK_NANOS = TimeUnit.MILLISECONDS.toNanos(25);
    private static final long IDLE_NANOS = TimeUnit.MINUTES.toNanos(1);

    private final Storage storage;
    private final long readerTimeoutNanos;
    private final LongSupplier nanoClock;
    private final Map<Key, Tracked> partitions = new ConcurrentHashMap<>();
    /** Work for the thread. */
    private final Queue<Runnable> events = new ConcurrentLinkedQueue<>();
    private volatile Thread thread;
    /** Whether the thread is waiting for an event, without records that could time out. */
    private volatile boolean isIdle = true;
    /** When the thread last began a pass, or got work while it was idle. */
    private volatile long busySince;
    private volatile long suspendedUntil;

    // The remaining fields belong to the thread.
    /** The partitions with withheld records, and those whose fetches must be checked. */
    private final Set<Tracked> active = new HashSet<>();
    private final Set<Tracked> changed = new HashSet<>();
    private long tickedAt;
    private int timeouts;
    private boolean wasWithholding = true;

    private record Key(Uuid topicId, int partition) {
        Key(LeaderPartition leader) {
            this(leader.id().topicId(), leader.id().partition());
        }
    }

    private record Reader(Fetcher fetcher, long readAt) {}

    private final class Tracked {
        final LeaderPartition leader;
        final PartitionIndex index;
        /** By follower. */
        final Map<Integer, Reader> readers = new ConcurrentHashMap<>();
        final Runnable onAppend = this::activate;
        volatile boolean isActive;

        Tracked(LeaderPartition leader, long start) {
            this.leader = leader;
            index = new PartitionIndex(start);
        }

        void activate() {
            if (!isActive) {
                isActive = true;
                enqueue(() -> active.add(this));
                if (isIdle) { // Otherwise the next tick is soon enough.
                    wake();
                }
            }
        }
    }

    /** @param readerTimeout how long a fetcher counts as a reader of a partition after it has read it */
    UploadIndex(Storage storage, Duration readerTimeout, LongSupplier nanoClock) {
        this.storage = storage;
        this.nanoClock = nanoClock;
        readerTimeoutNanos = readerTimeout.toNanos();
        suspendedUntil = nanoClock.getAsLong();
        tickedAt = suspendedUntil - TICK_NANOS;
    }

    /** Returns why no records are withheld now, or null if they are. */
    String inlineReason() {
        String declined = storage.pacing().getInlineReason();
        return !declined.isEmpty() ? declined : isSuspended() ? Reasons.UPLOAD_TIMEOUT : null;
    }

    private boolean isSuspended() {
        long now = nanoClock.getAsLong();
        return now - suspendedUntil < 0 || isOverdue(now);
    }

    /** Whether the thread has work, and has not begun a pass for longer than records may be withheld. */
    private boolean isOverdue(long now) {
        return hasWork() && now - busySince > withholdNanos() + TICK_NANOS;
    }

    private boolean hasWork() {
        return !isIdle || !events.isEmpty();
    }

    private long withholdNanos() {
        return TimeUnit.MILLISECONDS.toNanos(storage.pacing().getWithholdMillis());
    }

    /** Registers a reader, and returns its plan. Returns null unless the partition is uploaded in that leader epoch. */
    Plan plan(int follower, Fetcher fetcher, Position position, int maxBytes) {
        Key key = new Key(position.topicId(), position.partition());
        Tracked partition = partitions.get(key);
        if (partition == null || partition.leader.leaderEpoch() != position.leaderEpoch()) {
            return null;
        }
        long now = nanoClock.getAsLong();
        partition.readers.put(follower, new Reader(fetcher, now)); // First, so that the reader misses no event.
        String reason = fetcher.isCatchingUp() ? Reasons.CATCH_UP : inlineReason();
        return partitions.get(key) != partition ? null
                : partition.index.plan(fetcher.id, position.offset(), maxBytes, reason, now);
    }

    @Override
    public Duration interval() {
        return Duration.ofNanos(1000L * storage.pacing().getUploadIntervalMicros());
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
    public void begin(LeaderPartition leader, long start) {
        Tracked partition = new Tracked(leader, start);
        partitions.put(new Key(leader), partition);
        leader.onAppend(partition.onAppend);
        partition.activate();
    }

    @Override
    public void end(LeaderPartition leader) {
        Tracked partition = find(leader);
        if (partition != null) {
            partitions.remove(new Key(leader));
            leader.removeOnAppend(partition.onAppend);
            submit(() -> changed.add(partition));
        }
    }

    private Tracked find(LeaderPartition leader) {
        Tracked partition = partitions.get(new Key(leader));
        return partition != null && partition.leader.equals(leader) ? partition : null;
    }

    @Override
    public List<Integer> readers(LeaderPartition leader, long to) {
        Tracked partition = find(leader);
        List<Integer> ids = new ArrayList<>(2);
        if (partition != null && !isSuspended() && partition.index.isAwaited(to)) {
            long since = nanoClock.getAsLong() - readerTimeoutNanos;
            for (Reader reader : partition.readers.values()) {
                if (reader.readAt - since > 0 && reader.fetcher.acceptsPointers(since) && !reader.fetcher.isCatchingUp()) {
                    ids.add(reader.fetcher.id);
                }
            }
            ids.sort(null);
        }
        return ids;
    }

    /** All results are added before any fetch completes, so that a follower reads each object once. */
    @Override
    public void publish(List<Result> results) {
        if (!isOverdue(nanoClock.getAsLong())) { // Otherwise the events would grow without limit.
            submit(() -> results.forEach(this::add));
        }
    }

    private void add(Result result) {
        Tracked partition = find(result.leader());
        if (partition == null || !partition.leader.isStillLeader()) {
            return; // The log may have been truncated during the copy.
        }
        String reason = result.inlineReason();
        if (reason == null) {
            boolean isLate = result.segments().isEmpty() && (isSuspended() || !partition.index.isAwaited(result.to()));
            reason = isLate ? Reasons.UPLOAD_TIMEOUT : Reasons.CATCH_UP;
        }
        Map<Integer, RemoteWalLogSegmentMetadata> segments = new HashMap<>(result.segments());
        for (Reader reader : partition.readers.values()) {
            if (segments.containsKey(reader.fetcher.id) && !reader.fetcher.addBacklog(result.size())) {
                segments.remove(reader.fetcher.id);
            }
        }
        if (partition.index.add(new Run(result.from(), result.to(), result.size(), segments, reason, nanoClock.getAsLong()))) {
            changed.add(partition);
            timeouts = result.segments().isEmpty() ? timeouts : 0;
        }
    }

    private void submit(Runnable event) {
        enqueue(event);
        wake();
    }

    private void enqueue(Runnable event) {
        if (!hasWork()) {
            busySince = nanoClock.getAsLong();
        }
        events.add(event);
    }

    void wake() {
        LockSupport.unpark(thread);
    }

    @Override
    public void runOnce() {
        thread = Thread.currentThread();
        process();
        if (events.isEmpty()) {
            LockSupport.parkNanos(this, isIdle ? IDLE_NANOS : tickedAt + TICK_NANOS - nanoClock.getAsLong());
        }
    }

    /** Applies the events and timeouts, and completes the affected fetches. */
    void process() {
        busySince = nanoClock.getAsLong();
        isIdle = false;
        for (Runnable event; (event = events.poll()) != null; ) {
            event.run();
        }
        long now = nanoClock.getAsLong();
        if (now - tickedAt >= TICK_NANOS) {
            tickedAt = now;
            tick(now);
        }
        boolean isWithholding = inlineReason() == null;
        if (wasWithholding && !isWithholding) {
            changed.addAll(active);
        }
        wasWithholding = isWithholding;
        List<Tracked> waking = List.copyOf(changed);
        changed.clear();
        waking.forEach(partition -> partition.readers.values().forEach(reader -> reader.fetcher.wake()));
        waking.forEach(partition -> partition.leader.completeDelayedRequests());
        isIdle = active.isEmpty();
    }

    private void tick(long now) {
        long timeout = withholdNanos();
        if (now - storage.lastHeartbeat() > Storage.HEARTBEAT_TIMEOUT.toNanos()) {
            timeout = Math.min(timeout, Storage.HEARTBEAT_TIMEOUT.toNanos());
        }
        boolean timedOut = false;
        for (var each = active.iterator(); each.hasNext(); ) {
            Tracked partition = each.next();
            LeaderPartition leader = partition.leader;
            partition.isActive = false; // Before the log end is read, so that no append is missed.
            long end = leader.logEndOffset();
            if (partition.index.expire(end, leader.highWatermark(), timeout, now)) {
                changed.add(partition);
                timedOut |= leader.isStillLeader() && find(leader) == partition;
            }
            if (partition.index.isAwaited(end) && find(leader) == partition) {
                partition.isActive = true;
            } else {
                each.remove();
            }
        }
        if (timedOut && inlineReason() == null) {
            suspendedUntil = now + BACKOFF.delay(++timeouts).toNanos();
        }
    }
}
