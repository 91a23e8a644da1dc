// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.upload;

import io.walbridge.agent.checkpoint.Claim;
import io.walbridge.agent.checkpoint.NeededObjects;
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
 * The upload of one led partition in one leader epoch: how far it has been read, and how far it is stored. At most one
 * reader works on it at a time, and only after a combiner has taken what was read before: what a busy partition appends
 * meanwhile waits in its log, not in memory, and then goes as one section.
 */
final class WalPartition implements NeededObjects.Upload {
    /** So many bytes are stored in a moment. */
    static final int SOON_STORED = 1024 * 1024;

    private final LedPartition led;
    private final boolean replicated;
    private final NavigableMap<Integer, Long> lineage;
    private final GrownPartitions growth;
    private final Runnable onAppend = this::grew;
    private final WalEnd walEnd;
    private final Claim resumedFrom;
    /** The reader, until it returns, and the sections that no combiner has taken yet. */
    private final AtomicInteger pending = new AtomicInteger();
    private volatile long next;
    /** Nothing below it is read any more. */
    private long skippedTo = -1;
    private volatile long restUntilNanos = System.nanoTime();
    private volatile boolean grown;
    private volatile boolean ended;
    private volatile RemoteWalLogSegmentMetadata lastStored;
    /** Runs what answers producers; null if Kafka alone does. */
    private final Executor acks;
    /** Whether acks has been given something to run. Its lock is held while that runs. */
    private final AtomicBoolean answering = new AtomicBoolean();
    private volatile boolean holdsAcks;
    /** The log can be restored once it is stored up to here. MAX_VALUE while Kafka alone still acknowledges what shall be durable. */
    private volatile long trustedEnd = Long.MAX_VALUE;

    /**
     * @param replicated whether other replicas have what is uploaded; otherwise the store may have the only copy
     * @param lineage the log's leader epochs up to the current one; they stay as they are while the epoch lasts
     * @param start where the upload begins
     * @param resumedFrom what start was found from; null if that is the log start
     * @param acks is given what has producers with acks=all answered, for a thread that is never interrupted; null if they
     *     do not wait for the upload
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

    /** What the upload began with; null if it began at the log start. */
    Claim resumedFrom() {
        return resumedFrom;
    }

    /**
     * How far the partition is stored, to go on from there in another epoch; null if nothing is, or while it is not
     * known whether everything below the upload's begin is.
     */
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

    /** How many offsets of the log are not known to be stored. */
    long lag() {
        long end = led.logEndOffset();
        return Math.max(0, end - Math.max(walEnd.get(), Math.min(end, led.neededFrom())));
    }

    /**
     * If this fails, the upload has not begun.
     *
     * @param maxBacklog is how many bytes producers may wait for
     */
    void begin(long maxBacklog) {
        if (acks == null) {
            trustedEnd = led.logEndOffset();
        }
        if (acks != null && hasMuchUnstored(maxBacklog)) {
            led.suspendDurableAcks(); // It may take hours to store.
        } else {
            holdAcks();
        }
        led.onAppend(onAppend);
        grew();
    }

    /**
     * Whether Kafka alone has acknowledged much that the store lacks: the log is new to it, or was not uploaded for a while.
     * What nobody has acknowledged does not count: its producers wait for the store, however long that takes. Nor does what
     * may have been stored since the last checkpoint.
     */
    private boolean hasMuchUnstored(long maxBacklog) {
        long acknowledged = led.highWatermark();
        try {
            return acknowledged > next && led.bytesFrom(next) - led.bytesFrom(acknowledged)
                    > (next <= led.neededFrom() ? SOON_STORED : maxBacklog);
        } catch (CorruptRecordException e) {
            return true; // The upload cannot get beyond it.
        }
    }

    /** Whether the log can be restored from its start on, but for what is on its way. */
    boolean isWhole() {
        return walEnd.get() >= trustedEnd && (resumedFrom == null || resumedFrom.isTrue());
    }

    /**
     * The partition is led no more, or another upload of it begins. What is under way ends by itself, and decides nothing
     * about acks after this returns.
     */
    void end() {
        synchronized (answering) {
            ended = true;
        }
        led.removeOnAppend(onAppend);
    }

    boolean hasEnded() {
        return ended;
    }

    /** There is more to read. Called after every append, so it is cheap where that is known already. */
    void grew() {
        if (!grown) {
            grown = true;
            growth.add(this);
        }
    }

    /** Whoever looks for something to read calls this first, so that no append after it goes unnoticed. */
    void growthSeen() {
        grown = false;
    }

    boolean hasUnread() {
        return !ended && next < led.logEndOffset();
    }

    /** Whether nobody is reading, nothing waits for a combiner, and the partition is not at rest. */
    boolean readable(long nowNanos) {
        return pending.get() == 0 && nowNanos - restUntilNanos >= 0;
    }

    void readerSubmitted() {
        pending.incrementAndGet();
    }

    void readerReturned() {
        pending.decrementAndGet();
    }

    /** A section has been read; its reader is going to queue it. */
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

    /** Has producers answered that wait for what is stored. */
    private void answer() {
        if (holdsAcks && answering.compareAndSet(false, true)) {
            try {
                acks.execute(this::answerNow);
            } catch (RuntimeException | Error e) {
                answering.set(false); // No thread could be made: the next attempt must not count on this one.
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
                    trustedEnd = led.logEndOffset(); // From here on Kafka acknowledges only what is stored.
                }
            }
        }
    }

    /** The bytes that producers with acks=all wait for, at most. */
    long unacknowledgedBytes() {
        long end = walEnd.get();
        return holdsAcks && end < led.logEndOffset() ? led.bytesFrom(end) : 0;
    }

    void sectionTaken() {
        pending.decrementAndGet();
    }

    /** The WAL needs nothing below offset. Returns how many offsets below it were never read. */
    synchronized long logStart(long offset) {
        long lost = Math.max(0, offset - next);
        walEnd.logStart(offset);
        next += lost;
        return lost;
    }

    /**
     * Reads nothing below offset any more, the log's end a moment ago; the WAL's range begins there. Returns how many
     * offsets are left out.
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

    /** A quorum holds the section. It counts only while the leader epoch lasts: then the log still holds it, too. */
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
     * The section was not stored and is dropped: after the rest it is read again from the log, unless the partition has
     * skipped it since. Returns how many of its offsets are left out.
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

    /** Leaves the partition alone for a while. */
    void rest(Duration rest) {
        restUntilNanos = System.nanoTime() + rest.toNanos();
    }

    /** Does nothing where a section below has been given up since this one was read. */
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
