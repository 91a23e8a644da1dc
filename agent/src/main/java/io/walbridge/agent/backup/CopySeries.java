// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.backup;

import io.walbridge.agent.broker.LeaderPartition;
import io.walbridge.agent.upload.UploadCursor;
import io.walbridge.agent.worker.Backoff;
import io.walbridge.proto.frame.v1.Pin;
import org.apache.kafka.common.TopicIdPartition;
import org.apache.kafka.common.errors.NotLeaderOrFollowerException;

import java.io.IOException;
import java.time.Duration;
import java.util.List;
import java.util.Objects;
import java.util.stream.Stream;

/**
 * The backup of one compacted partition in one leader epoch. It decides when a {@link LogCopy} starts: at once, after a failure or a loss,
 * and periodically, because only a new copy lets the backup forget what the cleaner has removed. The tail of a complete copy continues
 * until the next copy is complete.
 */
final class CopySeries implements LogUpload {
    private static final Duration MAX_AGE = Duration.ofDays(7);
    /** From this age on, a copy is also replaced if it has outgrown the log. */
    private static final Duration MIN_AGE = Duration.ofDays(1);
    private static final Duration SIZE_CHECK_INTERVAL = Duration.ofHours(1);
    /** A copy adds to the load that may have made the previous one fail. */
    private static final Backoff BACKOFF = new Backoff(Duration.ofSeconds(1), Duration.ofMinutes(10));
    /** After this time without a failure, the backoff starts again. */
    private static final Duration FAILURE_MEMORY = Duration.ofHours(1);

    private final LeaderPartition leader;
    private final CopyScheduler scheduler;
    private final AppendTimes appendTimes = new AppendTimes();
    private volatile State state = new State(null, null, System.currentTimeMillis());
    /** The log end offset when the topic was last seen to be compacted. */
    private volatile long cleanedBelow;
    private volatile boolean isStopped;
    private volatile boolean isReplacingLoss;

    // The remaining fields are guarded by this object's lock. The times are in System.nanoTime units.
    private long dueNanos;
    private long completedNanos;
    private long failedNanos;
    private int failures;

    /**
     * One report must have all running copies, because the daemon releases a copy that has ended once the log has passed it.
     *
     * @param complete the last complete copy while its tail runs, or null
     * @param pending the copy in progress, or null
     * @param lacksCopySinceMs as in {@link Pin}
     */
    private record State(LogCopy complete, LogCopy pending, long lacksCopySinceMs) {
        Stream<LogCopy> copies() {
            return Stream.of(complete, pending).filter(Objects::nonNull);
        }

        long lackingSince() {
            return lacksCopySinceMs > 0 ? lacksCopySinceMs : System.currentTimeMillis();
        }
    }

    CopySeries(LeaderPartition leader, CopyScheduler scheduler, long nowNanos) {
        this.leader = leader;
        this.scheduler = scheduler;
        dueNanos = nowNanos;
        failedNanos = nowNanos;
        markCompacted();
    }

    /** Records that the cleaner may change any batch that the log has now. */
    void markCompacted() {
        cleanedBelow = leader.logEndOffset();
    }

    /** Takes the steps that are possible now. Returns whether a copy is uploading its backlog, so that the next call should follow soon. */
    synchronized boolean advance(long nowNanos) {
        if (isStopped) {
            return false;
        }
        if (state.complete() != null) {
            state.complete().failure().ifPresent(reason -> abandon(state.complete(), reason, nowNanos));
        }
        if (state.pending() == null && isCopyDue(nowNanos)) {
            state = new State(state.complete(), scheduler.newCopy(leader), state.lacksCopySinceMs());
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
            abandon(pending, "its log cannot be read: " + e, nowNanos);
        }
        return state.pending() != null && pending.hasBegun();
    }

    private boolean isCopyDue(long nowNanos) {
        if (nowNanos - dueNanos < 0) {
            return false;
        }
        if (state.lacksCopySinceMs() > 0 || nowNanos - completedNanos >= MAX_AGE.toNanos()) {
            return true;
        }
        dueNanos = nowNanos + SIZE_CHECK_INTERVAL.toNanos();
        return state.complete().hasOutgrownLog();
    }

    private void advancePending(LogCopy pending, long nowNanos) throws IOException {
        if (!pending.hasBegun()) {
            scheduler.beginIfPinned(pending);
        }
        if (pending.hasBegun()) {
            pending.advance();
        }
        pending.failure().ifPresent(reason -> abandon(pending, reason, nowNanos));
        if (pending.failure().isEmpty() && pending.isComplete()) {
            if (state.complete() != null) {
                state.complete().stop();
            }
            state = new State(pending, null, 0);
            isReplacingLoss = false;
            completedNanos = nowNanos;
            dueNanos = nowNanos + MIN_AGE.toNanos();
        }
    }

    private void abandon(LogCopy copy, String reason, long nowNanos) {
        copy.stop();
        state = copy.equals(state.complete())
                ? new State(null, state.pending(), state.lackingSince())
                : new State(state.complete(), null, state.lacksCopySinceMs());
        failures = nowNanos - failedNanos > FAILURE_MEMORY.toNanos() ? 1 : failures + 1;
        failedNanos = nowNanos;
        dueNanos = nowNanos + BACKOFF.delay(failures).toNanos();
        scheduler.logAbandoned(leader, reason);
    }

    /** A copy is never continued or filled, so a new one replaces the damaged one. */
    @Override
    public synchronized void reupload(long from, long to) {
        state = new State(state.complete(), state.pending(), state.lackingSince());
        isReplacingLoss = true;
        dueNanos = System.nanoTime();
    }

    @Override
    public boolean isReuploading() {
        return isReplacingLoss;
    }

    @Override
    public synchronized void stop() {
        isStopped = true;
        state.copies().forEach(LogCopy::stop);
    }

    @Override
    public boolean isStopped() {
        return isStopped;
    }

    @Override
    public LeaderPartition leader() {
        return leader;
    }

    @Override
    public TopicIdPartition storedAs() {
        LogCopy complete = state.complete();
        return complete == null ? leader.id() : complete.id();
    }

    @Override
    public List<UploadCursor> cursors() {
        return state.copies().flatMap(copy -> copy.cursors().stream()).toList();
    }

    @Override
    public boolean hasCleanedBatches() {
        return leader.logStartOffset() < cleanedBelow;
    }

    @Override
    public long storedStart() {
        return leader.logStartOffset();
    }

    @Override
    public long storedEnd() {
        LogCopy complete = state.complete();
        return Math.max(storedStart(), complete == null ? 0 : complete.storedEnd());
    }

    @Override
    public long lag() {
        return state.copies().findFirst().map(LogCopy::lag).orElseGet(() -> leader.logEndOffset() - leader.logStartOffset());
    }

    @Override
    public Duration sampleTailLag(long nowNanos) {
        long logEnd = leader.logEndOffset();
        State current = state;
        LogCopy followed = current.complete() != null ? current.complete() : current.pending();
        long firstMissing = followed != null && followed.hasBegun() ? Math.max(storedStart(), followed.storedEnd()) : logEnd;
        return appendTimes.sampleLag(nowNanos, firstMissing, logEnd);
    }

    @Override
    public boolean isRestorable() {
        return state.lacksCopySinceMs() == 0;
    }

    @Override
    public boolean isCaughtUp() {
        State current = state;
        return current.lacksCopySinceMs() == 0 && current.pending() == null && storedEnd() >= leader.logEndOffset();
    }

    @Override
    public long caughtUpAt() {
        return storedEnd();
    }

    @Override
    public List<Pin> describe(Pin.Builder pin) {
        State current = state;
        pin.setBackedUp(false).setLacksCopySinceMs(current.lacksCopySinceMs());
        return current.copies().map(copy -> copy.pin(pin)).toList();
    }

    @Override
    public String toString() {
        return leader.toString();
    }
}
