// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.backup;

import io.walbridge.agent.broker.LeaderPartition;
import io.walbridge.agent.worker.Backoff;
import io.walbridge.proto.frame.v1.Pin;
import org.apache.kafka.common.Uuid;
import org.apache.kafka.common.errors.NotLeaderOrFollowerException;

import java.io.IOException;
import java.time.Duration;
import java.util.List;
import java.util.Objects;
import java.util.concurrent.atomic.AtomicLong;
import java.util.stream.Stream;

/**
 * Decides when a {@link PartitionBackup} gets a {@link LogCopy} of the log below its original batches (ADR 21). A copy starts with the
 * upload of a compacted partition, when the upload has met a cleaned batch, and after a loss. It also starts periodically while the
 * partition is compacted, because only a new copy lets the backup forget what the cleaner has removed. Thread-safe.
 */
final class CopySeries {
    private static final Duration MAX_AGE = Duration.ofDays(7);
    /** From this age on, a copy is also replaced if the records above it have outgrown the log. */
    private static final Duration MIN_AGE = Duration.ofDays(1);
    private static final Duration SIZE_CHECK_INTERVAL = Duration.ofHours(1);
    /** A copy adds to the load that may have made the previous one fail. */
    private static final Backoff BACKOFF = new Backoff(Duration.ofSeconds(1), Duration.ofMinutes(10));
    /** After this time without a failure, the backoff starts again. */
    private static final Duration FAILURE_MEMORY = Duration.ofHours(1);

    private final PartitionBackup own;
    private final LeaderPartition leader;
    private final CopyScheduler scheduler;
    /** From this offset on, the upload under the topic's own id has omitted no batch because of the cleaner. */
    private final AtomicLong originalsFrom = new AtomicLong();
    private volatile State state = new State(null, null, false);
    private volatile boolean isCompacted;
    private volatile boolean isReplacingLoss;
    /** As in {@link Pin}. Only {@link #describe} uses it. */
    private volatile long lacksCopySinceMs;

    // The remaining fields are guarded by this object's lock. The times are in System.nanoTime units.
    private boolean isStopped;
    private long retryNanos = System.nanoTime();
    private long failedNanos = retryNanos;
    private int failures;
    private long completedNanos = retryNanos;
    private long sizeCheckNanos = retryNanos + MIN_AGE.toNanos();
    private long tailBytesAtCompletion;

    /**
     * One report must have both copies, because the daemon releases a copy that is no longer reported once the log has passed it.
     *
     * @param complete the last complete copy, or null
     * @param pending the copy in progress, or null
     * @param needsCopy whether a new copy is needed, whatever the complete one covers
     */
    private record State(LogCopy complete, LogCopy pending, boolean needsCopy) {
        Stream<LogCopy> copies() {
            return Stream.of(complete, pending).filter(Objects::nonNull);
        }

        long copiedEnd() {
            return complete == null ? 0 : complete.end();
        }
    }

    CopySeries(PartitionBackup own, CopyScheduler scheduler) {
        this.own = own;
        this.leader = own.leader();
        this.scheduler = scheduler;
    }

    /** Requires a first copy, for an upload that starts at an offset. Even an empty copy releases those of the earlier leaders. */
    synchronized void startAt(long offset) {
        copyBelow(offset);
        state = new State(null, null, true);
    }

    /** Records that only a copy can have the offsets below the given one. It does not block. */
    void copyBelow(long offset) {
        originalsFrom.accumulateAndGet(offset, Math::max);
    }

    /** Records whether the topic's cleanup.policy includes compact. */
    void setCompacted(boolean isCompactedNow) {
        isCompacted = isCompactedNow;
    }

    /** Whether the backup lacks a part of the log until another copy is complete. */
    boolean lacksCopy() {
        return lacksCopy(state);
    }

    private boolean lacksCopy(State current) {
        long from = originalsFrom.get();
        return current.needsCopy() || (from > current.copiedEnd() && from > leader.logStartOffset());
    }

    /** Whether a copy is in progress or due. */
    boolean isBusy() {
        State current = state;
        return current.pending() != null || lacksCopy(current);
    }

    /** Whether the partition has or needs a copy. */
    boolean isInUse() {
        return isBusy() || state.complete() != null;
    }

    /** Takes the steps that are possible now. Returns whether a copy is uploading, so that the next call should follow soon. */
    boolean advance(long nowNanos) {
        return (isCompacted || isInUse()) && advanceCopies(nowNanos);
    }

    private synchronized boolean advanceCopies(long nowNanos) {
        if (isStopped) {
            return false;
        }
        if (!isCompacted && state.complete() != null && state.complete().hasLeftTheLog()) {
            state = new State(null, state.pending(), state.needsCopy());
        }
        if (state.pending() == null && nowNanos - retryNanos >= 0 && (lacksCopy() || isRenewalDue(nowNanos))) {
            state = new State(state.complete(), scheduler.newCopy(leader), state.needsCopy());
        }
        LogCopy pending = state.pending();
        if (pending == null) {
            return false;
        }
        try {
            advancePending(pending, nowNanos);
        } catch (NotLeaderOrFollowerException e) {
            return false; // The registry's next refresh stops this series.
        } catch (IOException | RuntimeException e) {
            abandonPending("its log cannot be read: " + e, nowNanos);
        }
        return state.pending() != null && pending.hasBegun();
    }

    private boolean isRenewalDue(long nowNanos) {
        if (!isCompacted || nowNanos - sizeCheckNanos < 0) {
            return false;
        }
        if (nowNanos - completedNanos >= MAX_AGE.toNanos() || own.tailBytes() - tailBytesAtCompletion > leader.sizeInBytes()) {
            return true;
        }
        sizeCheckNanos = nowNanos + SIZE_CHECK_INTERVAL.toNanos();
        return false;
    }

    private void advancePending(LogCopy pending, long nowNanos) throws IOException {
        if (!pending.hasBegun()) {
            scheduler.beginIfPinned(pending, originalsFrom.get());
        }
        if (!pending.hasBegun()) {
            return;
        }
        long originalsEnd = own.endOfOriginals(); // It is read first, because a cursor calls copyBelow before it passes a cleaned batch.
        if (originalsFrom.get() > pending.end()) {
            abandonPending("Kafka's cleaner has overtaken the upload of the records above it", nowNanos);
            return;
        }
        pending.advance(originalsEnd);
        pending.failure().ifPresent(reason -> abandonPending(reason, nowNanos));
        if (pending.isComplete()) {
            state = new State(pending, null, false);
            isReplacingLoss = false;
            completedNanos = nowNanos;
            sizeCheckNanos = nowNanos + MIN_AGE.toNanos();
            tailBytesAtCompletion = own.tailBytes();
        }
    }

    private void abandonPending(String reason, long nowNanos) {
        state.pending().stop();
        state = new State(state.complete(), null, state.needsCopy());
        failures = nowNanos - failedNanos > FAILURE_MEMORY.toNanos() ? 1 : failures + 1;
        failedNanos = nowNanos;
        retryNanos = nowNanos + BACKOFF.delay(failures).toNanos();
        scheduler.logAbandoned(leader, reason);
    }

    /** Returns the id of the complete copy, or null if there is none. */
    Uuid completeId() {
        LogCopy complete = state.complete();
        return complete == null ? null : complete.id().topicId();
    }

    /** Replaces the complete copy, of which the buckets have lost a part. They may have lost a part of the pending copy too. */
    synchronized void replaceLoss() {
        state.copies().forEach(LogCopy::stop);
        state = new State(state.complete(), null, true);
        isReplacingLoss = true;
        retryNanos = System.nanoTime();
    }

    boolean isReplacingLoss() {
        return isReplacingLoss;
    }

    synchronized void stop() {
        isStopped = true;
        state.copies().forEach(LogCopy::stop);
    }

    /** Returns the copy in progress, if there is one. */
    Stream<LogCopy> pending() {
        return Stream.ofNullable(state.pending());
    }

    /** Returns the number of offsets that remain to be copied. */
    long lag() {
        LogCopy pending = state.pending();
        if (pending != null && pending.hasBegun()) {
            return pending.lag();
        }
        return lacksCopy() ? Math.max(0, originalsFrom.get() - leader.logStartOffset()) : 0;
    }

    /** Adds the state of the copies to the topic's own pin, which has the uploaded range. Returns the pins of the copies. */
    List<Pin> describe(Pin.Builder pin) {
        State current = state;
        if (!lacksCopy(current)) {
            lacksCopySinceMs = 0;
        } else if (lacksCopySinceMs == 0) {
            lacksCopySinceMs = pin.getReportedAtMs();
        }
        List<Pin> copies = current.copies().map(copy -> copy.pin(pin)).toList();
        if (pin.hasLacksCopySinceMs() || lacksCopySinceMs > 0 || !copies.isEmpty()) {
            pin.setBackedUp(false).setLacksCopySinceMs(lacksCopySinceMs);
        }
        if (current.complete() != null && current.complete().isWhole() && !current.needsCopy()) {
            pin.setCopiedBelow(current.copiedEnd());
        }
        long checkedFrom = Math.max(pin.getUploaded().getStartOffset(), Math.max(originalsFrom.get(), current.copiedEnd()));
        pin.getUploadedBuilder().setStartOffset(Math.min(checkedFrom, pin.getUploaded().getEndOffset()));
        return copies;
    }
}
