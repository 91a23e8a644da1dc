// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.upload;

import io.walbridge.agent.broker.LeaderPartition;
import io.walbridge.agent.checkpoint.ResumePoint;
import io.walbridge.agent.checkpoint.UploadPosition;
import io.walbridge.proto.v1.OffsetRange;
import org.apache.kafka.server.log.remote.storage.RemoteWalLogSegmentMetadata;

import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.NavigableMap;
import java.util.TreeMap;
import java.util.concurrent.Executor;
import java.util.concurrent.atomic.AtomicInteger;

/**
 * The upload state of one partition in one leader epoch.
 *
 * <p>It has at most one reader, which starts only after a combiner has taken the previous sections. Records appended in
 * the meantime stay in the log and become one section.
 */
final class WalPartition {
    private final LeaderPartition leader;
    private final boolean replicated;
    private final NavigableMap<Integer, Long> epochHistory;
    private final DirtyPartitions dirtyPartitions;
    private final Runnable onAppend = this::markDirty;
    private final DurableRange durable;
    private final ResumePoint resumedFrom;
    /** The active reader plus the queued sections. */
    private final AtomicInteger pending = new AtomicInteger();
    private volatile long next;
    /** Earlier offsets are never re-read. */
    private long skippedTo = -1;
    /** The offset at which the last read ended, if it reached the log end, or else -1. */
    private volatile long caughtUpAt = -1;
    private volatile long backoffUntilNanos = System.nanoTime();
    private volatile boolean dirty;
    private volatile boolean stopped;
    private volatile RemoteWalLogSegmentMetadata lastStored;
    /** Null without durable acks. */
    private Acknowledger acks;

    /** The log is restorable once it is uploaded to this offset. */
    private volatile long restorableAt;
    /** Uploads the offsets below this upload's start, or null. */
    private WalPartition backfill;
    /** The offset at which a backfill ends. */
    private long limit = Long.MAX_VALUE;

    /**
     * @param epochHistory the start offset of each leader epoch, up to the current one
     * @param start the first offset to upload
     * @param resumedFrom the origin of start, or null for the log start
     */
    WalPartition(LeaderPartition leader, boolean replicated, NavigableMap<Integer, Long> epochHistory,
            DirtyPartitions dirtyPartitions, long start, ResumePoint resumedFrom) {
        this.leader = leader;
        this.replicated = replicated;
        this.epochHistory = epochHistory;
        this.dirtyPartitions = dirtyPartitions;
        this.durable = new DurableRange(start);
        this.resumedFrom = resumedFrom;
        this.next = start;
    }

    /** Creates the upload of a relayed partition, which starts at the log end and is never resumed. */
    static WalPartition atLogEnd(LeaderPartition leader, DirtyPartitions dirtyPartitions) {
        long start = leader.logEndOffset();
        return new WalPartition(leader, true, new TreeMap<>(Map.of(leader.leaderEpoch(), start)), dirtyPartitions, start, null);
    }

    /**
     * Creates an upload that starts at the high watermark, so that acks are durable from the first new record, and
     * backfills the earlier offsets. It always uploads the last batch, and acknowledges nothing before a section is
     * stored: that section's epoch history stops the next leader from preferring the records of a fenced one.
     *
     * @param stored the offsets that are durable already
     * @param acks its thread must never be interrupted
     */
    static WalPartition withDurableAcks(LeaderPartition leader, NavigableMap<Integer, Long> epochHistory,
            DirtyPartitions dirtyPartitions, List<OffsetRange> stored, ResumePoint resumedFrom, Executor acks) {
        long first = leader.firstRequiredOffset();
        long end = leader.logEndOffset();
        long start = Math.max(first, Math.min(leader.highWatermark(), end - 1));
        WalPartition tail = new WalPartition(leader, false, epochHistory, dirtyPartitions, start, resumedFrom);
        tail.skip(stored, end - 1);
        tail.acks = new Acknowledger(acks, () -> leader.markDurable(tail.walEnd()), first >= end);
        tail.backfill = new WalPartition(leader, false, epochHistory, dirtyPartitions, first, null);
        tail.backfill.limit = start;
        tail.backfill.skip(stored, start);
        return tail;
    }

    private void skip(List<OffsetRange> stored, long below) {
        stored.stream().filter(range -> range.getFirst() < below)
                .forEach(range -> durable.stored(range.getFirst(), Math.min(range.getLast() + 1, below)));
        next = durable.end();
    }

    LeaderPartition leader() {
        return leader;
    }

    boolean replicated() {
        return replicated;
    }

    NavigableMap<Integer, Long> epochHistory() {
        return epochHistory;
    }

    long walStart() {
        return backfill == null || isBackfilling() ? durable.start() : backfill.walStart();
    }

    boolean isBackfilling() {
        return backfill != null && backfill.walEnd() < backfill.limit;
    }

    long walEnd() {
        return durable.end();
    }

    /** Returns null if the upload began at the log start. */
    ResumePoint resumedFrom() {
        return resumedFrom;
    }

    /** Returns the position for a later resume, or null unless all offsets below it are known to be durable. */
    UploadPosition position() {
        RemoteWalLogSegmentMetadata section = lastStored;
        if (isBackfilling() || resumedFrom != null && !resumedFrom.isValid()) {
            return null;
        }
        if (section != null) {
            return new UploadPosition(section, durable.end(), replicated);
        }
        return resumedFrom == null ? null : resumedFrom.position();
    }

    /** The next offset to read. */
    long next() {
        return next;
    }

    /** The number of offsets not yet durable. */
    long lag() {
        long end = Math.min(limit, leader.logEndOffset());
        long own = Math.max(0, end - Math.max(durable.end(), leader.firstRequiredOffset()));
        return backfill == null ? own : own + backfill.lag();
    }

    /** Starts the upload. If this throws, no append listener is registered. */
    void begin() {
        restorableAt = leader.logEndOffset();
        if (acks != null) {
            acks.schedule();
        }
        leader.onAppend(onAppend);
        markDirty();
        if (backfill != null) {
            backfill.markDirty();
        }
    }

    /** Whether the log can be restored from its start, except for in-flight records. */
    boolean isRestorable() {
        return durable.end() >= restorableAt && !isBackfilling() && (resumedFrom == null || resumedFrom.isValid());
    }

    /** Stops the upload. In-flight requests may complete, but no longer move the high watermark. */
    void stop() {
        stopped = true;
        if (acks != null) {
            acks.stop();
        }
        leader.removeOnAppend(onAppend);
        if (backfill != null) {
            backfill.stopped = true;
        }
    }

    boolean isStopped() {
        return stopped;
    }

    /** Called after every append, so it must be cheap if the partition is already dirty. */
    void markDirty() {
        if (!dirty) {
            dirty = true;
            dirtyPartitions.add(this);
        }
    }

    /** Call this before checking for unread records, so that no append is missed. */
    void clearDirty() {
        dirty = false;
    }

    boolean hasUnread() {
        return !stopped && next < Math.min(limit, leader.logEndOffset());
    }

    /** Whether the partition has no reader, no queued section and no active backoff. */
    boolean isReadable(long nowNanos) {
        return pending.get() == 0 && nowNanos - backoffUntilNanos >= 0;
    }

    /** Whether the last read reached the log end, so that only recent appends are unread. */
    boolean isCaughtUp() {
        return next == caughtUpAt;
    }

    /** @param logEnd the log end offset before the read began */
    void readEnded(long logEnd) {
        long readTo = next;
        caughtUpAt = readTo >= logEnd ? readTo : -1;
    }

    void readerSubmitted() {
        pending.incrementAndGet();
    }

    void readerReturned() {
        pending.decrementAndGet();
    }

    /** Called before the reader queues the section. */
    void sectionRead(WalSection section) {
        pending.incrementAndGet();
        advance(section.from(), section.to());
    }

    /** Whether producers with acks=all wait for the upload. */
    boolean hasDurableAcks() {
        return acks != null;
    }

    /** An upper bound of the bytes that acks=all producers are waiting for. */
    long unacknowledgedBytes() {
        long end = durable.end();
        return acks != null && end < leader.logEndOffset() ? leader.bytesFrom(end) : 0;
    }

    void sectionTaken() {
        pending.decrementAndGet();
    }

    /** Advances the first required offset, and returns how many earlier offsets were never read. */
    synchronized long logStart(long offset) {
        long lost = Math.max(0, offset - next);
        durable.logStart(offset);
        next += lost;
        return lost;
    }

    /**
     * Skips to a recent log end offset, restarts the durable range there, and returns the number of offsets skipped.
     */
    synchronized long skipTo(long offset) {
        long skipped = Math.max(0, offset - next);
        if (skipped > 0) {
            next = offset;
            skippedTo = offset;
            durable.restart(offset);
        }
        return skipped;
    }

    /** Records a durable section. It is ignored after a leader change, because the log may have been truncated. */
    void stored(WalSection section, RemoteWalLogSegmentMetadata metadata) {
        if (leader.isStillLeader()) {
            durable.stored(section.from(), section.to());
            boolean isContiguous = section.to() <= durable.end();
            if (isContiguous) {
                lastStored = metadata;
                skipStored();
            }
            if (acks != null) {
                acks.stored(isContiguous);
            }
        }
    }

    private synchronized void skipStored() {
        next = Math.max(next, durable.end());
    }

    /**
     * Drops a section that was not uploaded. It is re-read after the delay, unless the partition has skipped past it.
     * Returns the number of its offsets that were skipped.
     */
    synchronized long abandon(WalSection section, Duration delay) {
        long rereadFrom = Math.max(section.from(), skippedTo);
        if (rereadFrom < section.to()) {
            next = Math.min(next, rereadFrom);
            backOff(delay);
            markDirty();
        }
        return Math.min(rereadFrom, section.to()) - section.from();
    }

    void backOff(Duration delay) {
        backoffUntilNanos = System.nanoTime() + delay.toNanos();
    }

    /** Has no effect if an earlier section was abandoned after this one was read. */
    private synchronized void advance(long from, long to) {
        if (next == from) {
            next = to;
        }
    }

    @Override
    public String toString() {
        return leader.toString();
    }
}
