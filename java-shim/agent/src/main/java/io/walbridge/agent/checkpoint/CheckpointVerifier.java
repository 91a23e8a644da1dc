// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.checkpoint;

import io.walbridge.agent.broker.LeaderPartition;
import io.walbridge.agent.broker.RecordBatches;
import io.walbridge.agent.worker.LogThrottle;
import org.apache.kafka.common.TopicIdPartition;
import org.apache.kafka.common.Uuid;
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
public final class CheckpointVerifier {
    private static final Logger LOG = LoggerFactory.getLogger(CheckpointVerifier.class);

    private final RemoteWalStorageManager storage;
    private final Executor executor;
    private final LogThrottle throttle;
    private final Map<TopicIdPartition, ResumePoint> resumePoints = new ConcurrentHashMap<>();
    private final AtomicLong invalidCount = new AtomicLong();
    /** The last RF=1 section of each checkpoint. */
    private final Map<Origin, RemoteWalLogSegmentMetadata> newestSections = new ConcurrentHashMap<>();

    /** Positions with the same origin were all current when their checkpoint was written. */
    private record Origin(long brokerEpoch, Uuid logDirId) {
        Origin(RemoteWalLogSegmentMetadata section) {
            this(section.brokerEpoch(), section.logDirId());
        }
    }

    /** @param executor its threads must never be interrupted, because that would close a segment's file channel */
    public CheckpointVerifier(RemoteWalStorageManager storage, Executor executor, LogThrottle throttle) {
        this.storage = storage;
        this.executor = executor;
        this.throttle = throttle;
    }

    /** Adds a checkpointed position. The latest one of each partition wins. */
    public void add(UploadPosition position) {
        resumePoints.merge(position.id(), new ResumePoint(position),
                (one, other) -> isLater(other.position(), one.position()) ? other : one);
        if (!position.replicated()) {
            newestSections.merge(new Origin(position.section()), position.section(),
                    (one, other) -> other.eventTimestampMs() > one.eventTimestampMs() ? other : one);
        }
    }

    /**
     * Returns an extent that was written before any record beyond the position was acknowledged. For an idle partition
     * it is much newer than the position's own, which shortens the recovery.
     */
    public byte[] extentBefore(UploadPosition position) {
        return newestSections.getOrDefault(new Origin(position.section()), position.section()).customMetadata()
                .map(custom -> custom.value()).orElse(new byte[0]);
    }

    public void remove(TopicIdPartition id) {
        resumePoints.remove(id);
    }

    private static boolean isLater(UploadPosition position, UploadPosition than) {
        int epoch = position.section().leaderEpoch();
        int other = than.section().leaderEpoch();
        return epoch > other || epoch == other && position.offset() > than.offset();
    }

    /** Returns the partition's resume point, or null if it has none or it was invalid. */
    public ResumePoint get(TopicIdPartition id) {
        return resumePoints.get(id);
    }

    /** Returns the valid and the unverified positions. */
    public List<UploadPosition> positions() {
        return resumePoints.values().stream().map(ResumePoint::position).toList();
    }

    public long invalidCount() {
        return invalidCount.get();
    }

    /** Verifies a resume point asynchronously, unless that is done or in progress. */
    public void check(LeaderPartition leader, boolean replicated, ResumePoint resumePoint) {
        if (resumePoint.beginCheck()) {
            try {
                executor.execute(() -> verify(leader, replicated, resumePoint));
            } catch (RuntimeException | Error e) {
                resumePoint.abortCheck();
                throw e;
            }
        }
    }

    private void verify(LeaderPartition leader, boolean replicated, ResumePoint resumePoint) {
        try {
            boolean valid = isValid(leader, replicated, resumePoint.position());
            if (!leader.isStillLeader()) {
                resumePoint.abortCheck();
            } else if (valid) {
                resumePoint.completeCheck(true);
            } else {
                LOG.warn("The last uploaded section of {} is missing from the WAL or differs from the log; "
                        + "re-uploading the log from its start", leader);
                resumePoints.remove(leader.id(), resumePoint);
                resumePoint.completeCheck(false);
                invalidCount.incrementAndGet();
            }
        } catch (IOException | RemoteStorageException | RuntimeException | Error e) {
            resumePoint.abortCheck();
            if (throttle.allows(CheckpointVerifier.class)) {
                LOG.warn("Cannot verify the upload checkpoint of {}; retrying: {}", leader, e.toString());
                LOG.debug("Checkpoint verification failed", e);
            }
        }
    }

    private boolean isValid(LeaderPartition leader, boolean replicated, UploadPosition position)
            throws IOException, RemoteStorageException {
        RemoteWalLogSegmentMetadata section = position.section();
        ByteBuffer stored;
        try (InputStream in = storage.fetchLogSegment(section, 0, Integer.MAX_VALUE)) {
            stored = ByteBuffer.wrap(in.readAllBytes());
        } catch (RemoteResourceNotFoundException e) {
            // Replicated sections expire. RF=1 sections are pinned while the log requires them.
            return replicated || position.offset() <= leader.firstRequiredOffset();
        }
        List<RecordBatches.Run> runs = RecordBatches.split(stored);
        if (runs.size() != 1 || !runs.get(0).bytes().equals(stored)
                || runs.get(0).baseOffset() != section.startOffset()
                || runs.get(0).lastOffset() != section.endOffset()) {
            return false;
        }
        long logStart = leader.firstRequiredOffset();
        NavigableMap<Integer, Long> epochHistory = leader.epochHistory().headMap(leader.leaderEpoch(), true);
        boolean inLocalLog = section.startOffset() >= logStart
                && section.endOffset() < position.resumeOffset(epochHistory, logStart, leader.logEndOffset());
        return !inLocalLog || leader.read(section.startOffset(), stored.remaining()).equals(stored);
    }
}
