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
 * Verifies checkpointed upload positions. A position is valid if its section can be read from the WAL and matches the
 * local log, if that still contains it. It stays unverified while storage is unavailable. Thread-safe.
 */
public final class Resumption {
    private static final Logger LOG = LoggerFactory.getLogger(Resumption.class);

    private final RemoteWalStorageManager storage;
    private final Executor executor;
    private final LogThrottle throttle;
    private final Map<TopicIdPartition, Claim> claims = new ConcurrentHashMap<>();
    private final AtomicLong refuted = new AtomicLong();

    /** @param executor its threads must never be interrupted, because that would close a segment's file channel */
    public Resumption(RemoteWalStorageManager storage, Executor executor, LogThrottle throttle) {
        this.storage = storage;
        this.executor = executor;
        this.throttle = throttle;
    }

    /** Adds a checkpointed position. The latest one of each partition wins. */
    public void claim(StoredEnd end) {
        claims.merge(end.id(), new Claim(end), (one, other) -> isLater(other.end(), one.end()) ? other : one);
    }

    private static boolean isLater(StoredEnd end, StoredEnd than) {
        int epoch = end.section().leaderEpoch();
        int other = than.section().leaderEpoch();
        return epoch > other || epoch == other && end.offset() > than.offset();
    }

    /** Returns the partition's resume point, or null if it has none or it was invalid. */
    public Claim claim(TopicIdPartition id) {
        return claims.get(id);
    }

    /** Returns the valid and the unverified positions. */
    public List<StoredEnd> ends() {
        return claims.values().stream().map(Claim::end).toList();
    }

    public long refuted() {
        return refuted.get();
    }

    /** Verifies a resume point asynchronously, unless that is done or in progress. */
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

    private boolean holds(LedPartition led, boolean replicated, StoredEnd end) throws IOException, RemoteStorageException {
        RemoteWalLogSegmentMetadata section = end.section();
        ByteBuffer stored;
        try (InputStream in = storage.fetchLogSegment(section, 0, Integer.MAX_VALUE)) {
            stored = ByteBuffer.wrap(in.readAllBytes());
        } catch (RemoteResourceNotFoundException e) {
            return replicated; // Replicated sections expire, but RF=1 sections are pinned.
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
