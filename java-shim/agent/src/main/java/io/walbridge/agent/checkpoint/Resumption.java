// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.checkpoint;

import io.walbridge.agent.kafka.LedPartition;
import io.walbridge.agent.kafka.RecordBatches;
import io.walbridge.agent.worker.LogThrottle;
import org.apache.kafka.common.TopicIdPartition;
import org.apache.kafka.server.log.remote.storage.RemoteResourceNotFoundException;
import org.apache.kafka.server.log.remote.storage.RemoteStorageException;
import org.apache.kafka.server.log.remote.storage.RemoteWalLogSegmentMetadata;
import org.apache.kafka.server.log.remote.storage.RemoteWalStorageManager;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

import java.io.IOException;
import java.io.InputStream;
import java.nio.ByteBuffer;
import java.util.List;
import java.util.Map;
import java.util.NavigableMap;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.Executor;
import java.util.concurrent.atomic.AtomicLong;

/**
 * Checks what checkpoints of an earlier start claim to be stored. A claim is true if its section can be read back from
 * the WAL and is, if the log still has it, the log's own bytes. While the storage does not answer it stays open,
 * however long that takes. Thread-safe.
 */
public final class Resumption {
    private static final Logger LOG = LoggerFactory.getLogger(Resumption.class);

    private final RemoteWalStorageManager storage;
    private final Executor executor;
    private final LogThrottle throttle;
    private final Map<TopicIdPartition, Claim> claims = new ConcurrentHashMap<>();
    private final AtomicLong refuted = new AtomicLong();

    /**
     * @param executor reads sections back, on threads that are never interrupted: an interrupt would close a log's file
     */
    public Resumption(RemoteWalStorageManager storage, Executor executor, LogThrottle throttle) {
        this.storage = storage;
        this.executor = executor;
        this.throttle = throttle;
    }

    /** Takes what a checkpoint says. Of several for the same partition the latest counts. */
    public void claim(StoredEnd end) {
        claims.merge(end.id(), new Claim(end), (one, other) -> isLater(other.end(), one.end()) ? other : one);
    }

    private static boolean isLater(StoredEnd end, StoredEnd than) {
        int epoch = end.section().leaderEpoch();
        int other = than.section().leaderEpoch();
        return epoch > other || epoch == other && end.offset() > than.offset();
    }

    /** The claim for the partition; null if there is none, or if it was false. */
    public Claim claim(TopicIdPartition id) {
        return claims.get(id);
    }

    /** What has not turned out to be false. */
    public List<StoredEnd> ends() {
        return claims.values().stream().map(Claim::end).toList();
    }

    /** How many claims have turned out to be false. */
    public long refuted() {
        return refuted.get();
    }

    /**
     * Has an open claim for the partition checked, off this thread.
     *
     * @param replicated whether other replicas have what the claim says is stored
     */
    public void check(LedPartition led, boolean replicated, Claim claim) {
        if (claim.beginCheck()) {
            try {
                executor.execute(() -> settle(led, replicated, claim));
            } catch (RuntimeException | Error e) {
                claim.reopen();
                throw e;
            }
        }
    }

    private void settle(LedPartition led, boolean replicated, Claim claim) {
        try {
            boolean holds = holds(led, replicated, claim.end());
            if (!led.stillLed()) {
                claim.reopen();
            } else if (holds) {
                claim.settle(true);
            } else {
                LOG.warn("The last uploaded section of {} is missing from the WAL or differs from the log; re-uploading the log from its start", led);
                claims.remove(led.id(), claim);
                claim.settle(false);
                refuted.incrementAndGet();
            }
        } catch (IOException | RemoteStorageException | RuntimeException | Error e) {
            claim.reopen();
            if (throttle.allows(Resumption.class)) {
                LOG.warn("Cannot verify the upload checkpoint of {}; retrying: {}", led, e.toString());
                LOG.debug("Checkpoint verification failed", e);
            }
        }
    }

    /** Whether the section is in the WAL, and the log's own if the log has it. */
    private boolean holds(LedPartition led, boolean replicated, StoredEnd end) throws IOException, RemoteStorageException {
        RemoteWalLogSegmentMetadata section = end.section();
        ByteBuffer stored;
        try (InputStream in = storage.fetchLogSegment(section, 0, Integer.MAX_VALUE)) {
            stored = ByteBuffer.wrap(in.readAllBytes());
        } catch (RemoteResourceNotFoundException e) {
            return replicated; // It has had its time. Of a single replica the WAL keeps what the log needs.
        }
        List<RecordBatches.Run> runs = RecordBatches.split(stored);
        if (runs.size() != 1 || !runs.get(0).bytes().equals(stored)
                || runs.get(0).baseOffset() != section.startOffset()
                || runs.get(0).lastOffset() != section.endOffset()) {
            return false;
        }
        long logStart = led.neededFrom();
        NavigableMap<Integer, Long> lineage = led.lineage().headMap(led.leaderEpoch(), true);
        boolean logHasIt = section.startOffset() >= logStart
                && section.endOffset() < end.within(lineage, logStart, led.logEndOffset());
        return !logHasIt || led.read(section.startOffset(), stored.remaining()).equals(stored);
    }
}
