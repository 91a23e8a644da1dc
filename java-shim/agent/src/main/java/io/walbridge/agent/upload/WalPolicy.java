// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.upload;

import io.walbridge.agent.broker.LeaderPartition;
import io.walbridge.agent.worker.LogThrottle;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

import java.time.Duration;
import java.util.ArrayList;
import java.util.Collection;
import java.util.List;
import java.util.Optional;

/**
 * The policy of the backup. Partitions resume from their checkpoint, failed requests are retried, and records are
 * skipped only if a replicated partition exceeds the backlog limit.
 */
final class WalPolicy implements UploadPolicy {
    private static final Duration IDLE_INTERVAL = Duration.ofSeconds(1);
    /** Detects changes that have no event, such as a log directory move or a new cleanup policy. */
    private static final Duration REFRESH_INTERVAL = Duration.ofSeconds(5);
    /** Applies while there are no appends, to keep the CPU usage of an idle broker low. */
    private static final Duration IDLE_REFRESH_INTERVAL = Duration.ofSeconds(60);
    private static final Duration BACKLOG_INTERVAL = Duration.ofSeconds(1);

    private static final Logger LOG = LoggerFactory.getLogger(WalPolicy.class);

    private final UploadRegistry partitions;
    private final DirtyPartitions dirtyPartitions;
    private final long maxBacklog;
    private final Duration linger;
    private final UploadMetrics metrics;
    private final LogThrottle throttle;
    private long refreshed = System.nanoTime();
    /** Whether there were appends since the last refresh. */
    private boolean active = true;
    private long nextMeasure = refreshed;

    WalPolicy(UploadRegistry partitions, DirtyPartitions dirtyPartitions, long maxBacklog, Duration linger,
            UploadMetrics metrics, LogThrottle throttle) {
        this.partitions = partitions;
        this.dirtyPartitions = dirtyPartitions;
        this.maxBacklog = maxBacklog;
        this.linger = linger;
        this.metrics = metrics;
        this.throttle = throttle;
    }

    @Override
    public void refresh(long now) {
        if (now - refreshed >= (active ? REFRESH_INTERVAL : IDLE_REFRESH_INTERVAL).toNanos()) {
            refreshed = now;
            active = false;
            partitions.refresh();
        } else {
            partitions.refreshIfChanged();
        }
    }

    @Override
    public void limitBacklog(Collection<WalPartition> unread, long now) {
        active |= !unread.isEmpty();
        if (now - nextMeasure >= 0) {
            nextMeasure = now + BACKLOG_INTERVAL.toNanos();
            skipAhead(unread);
            partitions.updateBackpressure();
        }
    }

    @Override
    public void linger(long scanStartNanos) {
        dirtyPartitions.linger(linger);
    }

    @Override
    public Duration idleInterval() {
        return IDLE_INTERVAL;
    }

    /** Makes replicated partitions skip to their log end if the backlog is too large. RF=1 partitions never skip. */
    private void skipAhead(Collection<WalPartition> unread) {
        List<BacklogPolicy.Backlog> measured = new ArrayList<>();
        for (WalPartition partition : unread) {
            try {
                measure(partition).ifPresent(measured::add);
            } catch (RuntimeException e) {
                LOG.debug("Cannot measure the upload backlog of {}", partition, e); // The reader reports the error.
            }
        }
        for (BacklogPolicy.Backlog skip : BacklogPolicy.choose(measured, maxBacklog)) {
            long records = skip.partition().skipTo(skip.end());
            metrics.skipped(records, skip.bytes());
            if (throttle.allows(BacklogPolicy.class)) {
                LOG.warn("WAL gap: the upload backlog exceeds the limit, so {} skipped {} bytes up to offset {}. These "
                        + "records exist only on Kafka's replicas; SkippedRecords has the total for all partitions",
                        skip.partition(), skip.bytes(), skip.end());
            }
        }
    }

    private static Optional<BacklogPolicy.Backlog> measure(WalPartition partition) {
        if (!partition.replicated()) {
            return Optional.empty();
        }
        LeaderPartition leader = partition.leader();
        long end = leader.logEndOffset();
        return Optional.of(new BacklogPolicy.Backlog(partition, leader.bytesFrom(partition.next()), end));
    }
}
