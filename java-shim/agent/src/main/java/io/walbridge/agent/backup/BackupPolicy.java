// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.backup;

import io.walbridge.agent.broker.LeaderPartition;
import io.walbridge.agent.upload.DirtyPartitions;
import io.walbridge.agent.upload.UploadCursor;
import io.walbridge.agent.upload.UploadMetrics;
import io.walbridge.agent.upload.UploadPolicy;
import io.walbridge.agent.worker.LogThrottle;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

import java.time.Duration;
import java.util.ArrayList;
import java.util.Collection;
import java.util.List;

/**
 * The upload policy of the backup. Failed requests are retried, and records are skipped only if the replicated partitions
 * exceed the backlog limit. All methods run on the scanner's thread.
 */
final class BackupPolicy implements UploadPolicy {
    /** How long appends are collected into one upload request. It counts towards the daemon's combine.linger. */
    private static final Duration LINGER = Duration.ofMillis(10);

    private static final Duration IDLE_INTERVAL = Duration.ofSeconds(1);
    /** A periodic refresh detects changes that have no event, such as a log directory move or a new cleanup policy. */
    private static final Duration REFRESH_INTERVAL = Duration.ofSeconds(5);
    /** Replaces the refresh interval while there are no appends, to keep the CPU usage of an idle broker low. */
    private static final Duration IDLE_REFRESH_INTERVAL = Duration.ofSeconds(60);
    /** The minimum time between two measurements of the backlog, each of which visits the segments of many logs. */
    private static final Duration BACKLOG_INTERVAL = Duration.ofSeconds(1);

    private static final Logger LOG = LoggerFactory.getLogger(BackupPolicy.class);

    private final UploadRegistry registry;
    private final DirtyPartitions dirtyPartitions;
    private final long maxBacklogBytes;
    private final UploadMetrics metrics;
    private final LogThrottle throttle;
    private long lastRefreshNanos = System.nanoTime();
    private long nextMeasurementNanos = lastRefreshNanos;
    private boolean hasAppendsSinceRefresh = true;

    BackupPolicy(BackupConfig config, UploadRegistry registry, DirtyPartitions dirtyPartitions,
            UploadMetrics metrics, LogThrottle throttle) {
        this.registry = registry;
        this.dirtyPartitions = dirtyPartitions;
        this.maxBacklogBytes = config.maxBacklogBytes();
        this.metrics = metrics;
        this.throttle = throttle;
    }

    @Override
    public void refresh(long nowNanos) {
        Duration interval = hasAppendsSinceRefresh ? REFRESH_INTERVAL : IDLE_REFRESH_INTERVAL;
        if (nowNanos - lastRefreshNanos < interval.toNanos()) {
            registry.refreshIfChanged();
            return;
        }
        lastRefreshNanos = nowNanos;
        hasAppendsSinceRefresh = false;
        registry.refresh();
    }

    @Override
    public void limitBacklog(Collection<UploadCursor> unread, long nowNanos) {
        if (!unread.isEmpty()) {
            hasAppendsSinceRefresh = true;
        }
        if (nowNanos - nextMeasurementNanos >= 0) {
            nextMeasurementNanos = nowNanos + BACKLOG_INTERVAL.toNanos();
            skipExcessiveBacklog(unread);
        }
    }

    @Override
    public void linger(long scanStartNanos) {
        dirtyPartitions.linger(LINGER);
    }

    @Override
    public Duration idleInterval() {
        return IDLE_INTERVAL;
    }

    /** Makes replicated partitions skip their backlog if it is too large. RF=1 and synchronous uploads never skip. */
    private void skipExcessiveBacklog(Collection<UploadCursor> unread) {
        List<BacklogPolicy.Backlog> backlogs = measureReplicated(unread);
        for (BacklogPolicy.Backlog skipped : BacklogPolicy.choose(backlogs, maxBacklogBytes)) {
            long skippedRecords = skipped.partition().skipTo(skipped.endOffset());
            metrics.recordSkipped(skippedRecords, skipped.bytes());
            if (throttle.allows(BacklogPolicy.class)) {
                LOG.warn("Backup gap: the upload backlog exceeds the limit, so {} skipped {} bytes up to offset {}. These "
                        + "records exist only on Kafka's replicas; SkippedRecords has the total for all partitions",
                        skipped.partition(), skipped.bytes(), skipped.endOffset());
            }
        }
    }

    private static List<BacklogPolicy.Backlog> measureReplicated(Collection<UploadCursor> unread) {
        List<BacklogPolicy.Backlog> backlogs = new ArrayList<>();
        for (UploadCursor partition : unread) {
            if (!partition.replicated()) {
                continue;
            }
            try {
                LeaderPartition leader = partition.leader();
                long bytes = leader.bytesFrom(partition.nextOffset());
                long endOffset = partition.targetOffset();
                if (endOffset < leader.logEndOffset()) {
                    bytes = Math.max(0, bytes - leader.bytesFrom(endOffset)); // Another cursor uploads the newer records.
                }
                backlogs.add(new BacklogPolicy.Backlog(partition, bytes, endOffset));
            } catch (RuntimeException e) {
                LOG.debug("Cannot measure the upload backlog of {}", partition, e); // The reader reports the error.
            }
        }
        return backlogs;
    }
}
