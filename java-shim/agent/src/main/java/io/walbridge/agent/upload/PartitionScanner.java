// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.upload;

import io.walbridge.agent.kafka.LeaderPartition;
import io.walbridge.agent.worker.LogThrottle;
import io.walbridge.agent.worker.WorkerLoop;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

import java.time.Duration;
import java.util.ArrayList;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.Executor;

/**
 * Schedules {@link RLMWalTask}s for dirty partitions, at most once per linger period. It sleeps until an append or a
 * leader change, so idle partitions use no CPU. Its thread accesses logs and must never be interrupted.
 */
final class PartitionScanner implements WorkerLoop.Step {
    private static final Duration IDLE_INTERVAL = Duration.ofSeconds(1);
    /** Detects changes that have no event, such as a log directory move or a new cleanup policy. */
    private static final Duration REFRESH_INTERVAL = Duration.ofSeconds(5);
    /** Applies while there are no appends, to keep the CPU usage of an idle broker low. */
    private static final Duration IDLE_REFRESH_INTERVAL = Duration.ofSeconds(60);
    private static final Duration BACKLOG_INTERVAL = Duration.ofSeconds(1);
    /** The maximum partitions per task. A task's sections share an upload request if they fit. */
    private static final int TASK_PARTITIONS = 128;

    private static final Logger LOG = LoggerFactory.getLogger(PartitionScanner.class);

    private final UploadRegistry partitions;
    private final DirtyPartitions dirtyPartitions;
    private final SectionQueue queue;
    private final MemoryBudget buffered;
    private final boolean fromFiles;
    private final long maxBacklog;
    private final Duration linger;
    private final Executor readers;
    private final UploadMetrics metrics;
    private final LogThrottle throttle;
    /** Partitions with unread records, longest waiting first. */
    private final Set<WalPartition> unread = new LinkedHashSet<>();
    private long refreshed = System.nanoTime();
    private boolean active = true;
    private long nextMeasure = refreshed;

    PartitionScanner(UploadRegistry partitions, DirtyPartitions dirtyPartitions, SectionQueue queue,
            MemoryBudget buffered, boolean fromFiles, long maxBacklog, Duration linger, Executor readers,
            UploadMetrics metrics, LogThrottle throttle) {
        this.partitions = partitions;
        this.dirtyPartitions = dirtyPartitions;
        this.queue = queue;
        this.buffered = buffered;
        this.fromFiles = fromFiles;
        this.maxBacklog = maxBacklog;
        this.linger = linger;
        this.readers = readers;
        this.metrics = metrics;
        this.throttle = throttle;
    }

    @Override
    public void runOnce() {
        if (clearIfAllRead()) {
            dirtyPartitions.await(IDLE_INTERVAL);
        }
        scan(System.nanoTime());
        dirtyPartitions.linger(linger);
    }

    private boolean clearIfAllRead() {
        if (unread.stream().anyMatch(WalPartition::hasUnread)) {
            return false;
        }
        unread.clear();
        return true;
    }

    private void scan(long now) {
        if (now - refreshed >= (active ? REFRESH_INTERVAL : IDLE_REFRESH_INTERVAL).toNanos()) {
            refreshed = now;
            active = false;
            partitions.refresh();
        } else {
            partitions.refreshIfChanged();
        }
        long since = dirtyPartitions.drainTo(unread);
        active |= !unread.isEmpty();
        unread.removeIf(partition -> !partition.hasUnread());
        if (now - nextMeasure >= 0) {
            nextMeasure = now + BACKLOG_INTERVAL.toNanos();
            skipAhead();
            partitions.updateBackpressure();
        }
        if (!queue.hasCapacity() || !buffered.hasCapacity(RLMWalTask.READ_BYTES)) {
            return;
        }
        List<WalPartition> readable = new ArrayList<>();
        for (WalPartition partition : unread) {
            if (partition.isReadable(now)) {
                readable.add(partition);
            }
        }
        for (int from = 0; from < readable.size(); from += TASK_PARTITIONS) {
            List<WalPartition> group = readable.subList(from, Math.min(from + TASK_PARTITIONS, readable.size()));
            submit(group, since);
            group.forEach(unread::remove);
            unread.addAll(group);
        }
    }

    /** Makes replicated partitions skip to their log end if the backlog is too large. RF=1 partitions never skip. */
    private void skipAhead() {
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

    private void submit(List<WalPartition> group, long since) {
        RLMWalTask task = new RLMWalTask(group, since, RLMWalTask.READ_BYTES, queue, buffered, metrics, throttle);
        if (fromFiles && task.enqueueFileRanges()) {
            return;
        }
        try {
            readers.execute(task);
        } catch (RuntimeException | Error e) {
            task.cancel(); // Thread creation failed; the next scan retries.
            throw e;
        }
    }
}
