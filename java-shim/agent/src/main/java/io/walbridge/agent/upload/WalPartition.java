// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.upload;

import io.walbridge.agent.checkpoint.Claim;
import io.walbridge.agent.retention.NeededObjects;
import io.walbridge.agent.checkpoint.StoredEnd;
import io.walbridge.agent.kafka.LedPartition;
import org.apache.kafka.common.errors.CorruptRecordException;
import org.apache.kafka.server.log.remote.storage.RemoteWalLogSegmentMetadata;

import java.time.Duration;
import java.util.NavigableMap;
import java.util.concurrent.Executor;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.atomic.AtomicInteger;

/**
 * The upload state of one partition in one leader epoch.
 *
 * <p>It has at most one reader, which starts only after a combiner has taken the previous sections. Records appended in
 * the meantime stay in the log and become one section.
 */
final class WalPartition implements NeededObjects.Upload {
    /** A backlog that uploads quickly enough for producers to wait for it. */
    static final int SOON_STORED = 1024 * 1024;

    private final LedPartition led;
    private final boolean replicated;
    private final NavigableMap<Integer, Long> lineage;
    private final GrownPartitions growth;
    private final Runnable onAppend = this::grew;
    private final WalEnd walEnd;
    private final Claim resumedFrom;
    /** The active reader plus the queued sections. */
    private final AtomicInteger pending = new AtomicInteger();
    private volatile long next;
    /** Earlier offsets are never re-read. */
    private long skippedTo = -1;
    private volatile long restUntilNanos = System.nanoTime();
    private volatile boolean grown;
    private volatile boolean ended;
    private volatile RemoteWalLogSegmentMetadata lastStored;
    /** Runs high watermark updates. Null without durable acks. */
    private final Executor acks;
    /** Whether an update is scheduled. Its monitor is held while the update runs. */
    private final AtomicBoolean answering = new AtomicBoolean();
    private volatile boolean holdsAcks;
    /** The log is restorable once it is uploaded to this offset. MAX_VALUE until durable acks take effect. */
    private volatile long trustedEnd = Long.MAX_VALUE;

    /**
     * @param epochHistory the start offset of each leader epoch, up to the current one
     * @param start the first offset to upload
     * @param resumedFrom the origin of start, or null for the log start
     * @param acks its thread must never be interrupted; null without durable acks
     */
    WalPartition(LedPartition led, boolean replicated, NavigableMap<Integer, Long> lineage, GrownPartitions growth,
                 long start, Claim resumedFrom, Executor acks) {
        this.led = led;
        this.replicated = replicated;
        this.lineage = lineage;
        this.growth = growth;
        this.walEnd = new WalEnd(start);
        this.resumedFrom = resumedFrom;
        this.next = start;
        this.acks = acks;
    }

    @Override
    public LedPartition led() {
        return led;
    }

    @Override
    public boolean replicated() {
        return replicated;
    }

    NavigableMap<Integer, Long> lineage() {
        return lineage;
    }

    long walStart() {
        return walEnd.start();
    }

    @Override
    public long walEnd() {
        return walEnd.get();
    }

    /** Returns null if the upload began at the log start. */
    Claim resumedFrom() {
        return resumedFrom;
    }

    /** Returns the position for a later resume, or null if there is none or the resume point is not verified. */
    StoredEnd storedEnd() {
        RemoteWalLogSegmentMetadata section = lastStored;
        if (resumedFrom != null && !resumedFrom.isTrue()) {
            return null;
        }
        if (section != null) {
            return new StoredEnd(section, walEnd.get());
        }
        return resumedFrom == null ? null : resumedFrom.end();
    }

    /** The next offset to read. */
    long next() {
        return next;
    }

    /** The number of offsets not yet durable. */
    long lag() {
        long end = led.logEndOffset();
        return Math.max(0, end - Math.max(walEnd.get(), Math.min(end, led.neededFrom())));
    }

    /** Starts the upload. If this throws, no append listener is registered. */
    void begin(long maxBacklog) {
        if (acks == null) {
            trustedEnd = led.logEndOffset();
        }
        if (acks != null && hasMuchUnstored(maxBacklog)) {
            led.suspendDurableAcks(); // Catching up may take hours.
        } else {
            holdAcks();
        }
        led.onAppend(onAppend);
        grew();
    }

    /**
     * Whether many acknowledged bytes are missing from the WAL, because the log is newly selected or the upload was
     * disabled. Unacknowledged records do not count: their producers must keep waiting. A resumed upload gets the
     * larger threshold, because its checkpoint may be stale.
     */
    private boolean hasMuchUnstored(long maxBacklog) {
        long acknowledged = led.highWatermark();
        try {
            return acknowledged > next && led.bytesFrom(next) - led.bytesFrom(acknowledged)
                    > (next <= led.neededFrom() ? SOON_STORED : maxBacklog);
        } catch (CorruptRecordException e) {
            return true; // The upload cannot pass the corrupt batch.
        }
    }

    /** Whether the log can be restored from its start, except for in-flight records. */
    boolean isWhole() {
        return walEnd.get() >= trustedEnd && (resumedFrom == null || resumedFrom.isTrue());
    }

    /** Stops the upload. In-flight requests may complete, but no longer move the high watermark. */
    void end() {
        synchronized (answering) {
            ended = true;
        }
        led.removeOnAppend(onAppend);
    }

    boolean hasEnded() {
        return ended;
    }

    /** Called after every append, so it must be cheap if the partition is already dirty. */
    void grew() {
        if (!grown) {
            grown = true;
            growth.add(this);
        }
    }

    /** Call this before checking for unread records, so that no append is missed. */
    void growthSeen() {
        grown = false;
    }

    boolean hasUnread() {
        return !ended && next < led.logEndOffset();
    }

    /** Whether the partition has no reader, no queued section and no active backoff. */
    boolean readable(long nowNanos) {
        return pending.get() == 0 && nowNanos - restUntilNanos >= 0;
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
        if (acks != null && !holdsAcks && section.to() >= led.logEndOffset()) {
            holdAcks();
        }
    }

    /** Whether producers with acks=all wait for the upload. */
    boolean holdsAcks() {
        return holdsAcks;
    }

    private void holdAcks() {
        holdsAcks = acks != null;
        answer();
    }

    /** Completes delayed produce requests whose records are now durable, asynchronously. */
    private void answer() {
        if (holdsAcks && answering.compareAndSet(false, true)) {
            try {
                acks.execute(this::answerNow);
            } catch (RuntimeException | Error e) {
                answering.set(false); // Thread creation failed; let the next call retry.
                throw e;
            }
        }
    }

    private void answerNow() {
        answering.set(false);
        synchronized (answering) {
            if (!ended) {
                led.stored(walEnd.get());
                if (trustedEnd == Long.MAX_VALUE) {
                    trustedEnd = led.logEndOffset(); // Later offsets are acknowledged only when durable.
                }
            }
        }
    }

    /** An upper bound of the bytes that acks=all producers are waiting for. */
    long unacknowledgedBytes() {
        long end = walEnd.get();
        return holdsAcks && end < led.logEndOffset() ? led.bytesFrom(end) : 0;
    }

    void sectionTaken() {
        pending.decrementAndGet();
    }

    /** Advances the first required offset, and returns how many earlier offsets were never read. */
    synchronized long logStart(long offset) {
        long lost = Math.max(0, offset - next);
        walEnd.logStart(offset);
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
            walEnd.restart(offset);
        }
        return skipped;
    }

    /** Records a durable section. It is ignored after a leader change, because the log may have been truncated. */
    void stored(WalSection section, RemoteWalLogSegmentMetadata metadata) {
        if (led.stillLed()) {
            walEnd.stored(section.from(), section.to());
            if (section.to() <= walEnd.get()) {
                lastStored = metadata;
            }
            answer();
        }
    }

    /**
     * Drops a section that was not uploaded. It is re-read after the delay, unless the partition has skipped past it.
     * Returns the number of its offsets that were skipped.
     */
    synchronized long givenUp(WalSection section, Duration rest) {
        long again = Math.max(section.from(), skippedTo);
        if (again < section.to()) {
            next = Math.min(next, again);
            rest(rest);
            grew();
        }
        return Math.min(again, section.to()) - section.from();
    }

    void rest(Duration rest) {
        restUntilNanos = System.nanoTime() + rest.toNanos();
    }

    /** Has no effect if an earlier section was abandoned after this one was read. */
    private synchronized void advance(long from, long to) {
        if (next == from) {
            next = to;
        }
    }

    @Override
    public String toString() {
        return led.toString();
    }
}
