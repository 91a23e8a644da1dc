// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.upload;

import io.walbridge.agent.worker.LogThrottle;
import io.walbridge.agent.worker.WorkerLoop;

import java.util.ArrayList;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Set;
import java.util.concurrent.Executor;

/**
 * Schedules {@link RLMWalTask}s for dirty partitions, at most once per linger period. It sleeps until an append or a
 * leader change, so idle partitions use no CPU. Its thread accesses logs and must never be interrupted.
 *
 * <p>The scanner reads the partitions that are caught up on its own thread, because their new records are in the page
 * cache. A backlog may be on disk, so the reader threads read it. The two kinds of reads have separate memory budgets.
 * A backlog therefore cannot delay the reads of new records, for which followers or producers may be waiting.
 */
final class PartitionScanner implements WorkerLoop.Step {
    private final UploadPolicy policy;
    private final UploadEngine.Limits limits;
    private final DirtyPartitions dirtyPartitions;
    private final SectionQueue queue;
    private final MemoryBudget tailBudget;
    private final MemoryBudget backlogBudget;
    private final Executor readers;
    private final UploadMetrics metrics;
    private final LogThrottle throttle;
    /** Partitions with unread records, longest waiting first. */
    private final Set<WalPartition> unread = new LinkedHashSet<>();

    PartitionScanner(UploadPolicy policy, UploadEngine.Limits limits, DirtyPartitions dirtyPartitions,
            SectionQueue queue, MemoryBudget tailBudget, MemoryBudget backlogBudget, Executor readers,
            UploadMetrics metrics, LogThrottle throttle) {
        this.policy = policy;
        this.limits = limits;
        this.dirtyPartitions = dirtyPartitions;
        this.queue = queue;
        this.tailBudget = tailBudget;
        this.backlogBudget = backlogBudget;
        this.readers = readers;
        this.metrics = metrics;
        this.throttle = throttle;
    }

    @Override
    public void runOnce() {
        if (clearIfAllRead()) {
            dirtyPartitions.await(policy.idleInterval());
        }
        long start = System.nanoTime();
        scan(start);
        if (!unread.isEmpty()) {
            policy.linger(start);
        }
    }

    private boolean clearIfAllRead() {
        if (unread.stream().anyMatch(WalPartition::hasUnread)) {
            return false;
        }
        unread.clear();
        return true;
    }

    private void scan(long now) {
        policy.refresh(now);
        long since = dirtyPartitions.drainTo(unread);
        unread.removeIf(partition -> !partition.hasUnread());
        policy.limitBacklog(unread, now);
        if (!queue.hasCapacity()) {
            return;
        }
        List<WalPartition> caughtUp = new ArrayList<>();
        List<WalPartition> behind = new ArrayList<>();
        for (WalPartition partition : unread) {
            if (!partition.isReadable(now)) {
                continue;
            }
            if (partition.isCaughtUp()) {
                caughtUp.add(partition);
            } else {
                behind.add(partition);
            }
        }
        // A partition that finds no room in the tail budget is no longer caught up, and so moves to the readers.
        read(caughtUp, since, tailBudget, Runnable::run);
        if (backlogBudget.hasCapacity(limits.readBytes())) {
            read(behind, since, backlogBudget, readers);
        }
    }

    /** Divides the partitions among tasks, and moves them to the end of the waiting order. */
    private void read(List<WalPartition> partitions, long since, MemoryBudget budget, Executor executor) {
        policy.arrange(partitions);
        for (int from = 0; from < partitions.size(); from += limits.taskPartitions()) {
            int to = Math.min(from + limits.taskPartitions(), partitions.size());
            List<WalPartition> group = partitions.subList(from, to);
            submit(new RLMWalTask(group, since, limits.readBytes(), queue, budget, metrics, throttle), executor);
            group.forEach(unread::remove);
            unread.addAll(group);
        }
    }

    private static void submit(RLMWalTask task, Executor executor) {
        try {
            executor.execute(task);
        } catch (RuntimeException | Error e) {
            task.cancel(); // Thread creation failed; the next scan retries.
            throw e;
        }
    }
}
