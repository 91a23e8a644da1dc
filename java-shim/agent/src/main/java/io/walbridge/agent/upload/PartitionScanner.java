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
 */
final class PartitionScanner implements WorkerLoop.Step {
    private final UploadPolicy policy;
    private final UploadEngine.Limits limits;
    private final DirtyPartitions dirtyPartitions;
    private final SectionQueue queue;
    private final MemoryBudget buffered;
    private final Executor readers;
    private final UploadMetrics metrics;
    private final LogThrottle throttle;
    /** Partitions with unread records, longest waiting first. */
    private final Set<WalPartition> unread = new LinkedHashSet<>();

    PartitionScanner(UploadPolicy policy, UploadEngine.Limits limits, DirtyPartitions dirtyPartitions,
            SectionQueue queue, MemoryBudget buffered, Executor readers, UploadMetrics metrics, LogThrottle throttle) {
        this.policy = policy;
        this.limits = limits;
        this.dirtyPartitions = dirtyPartitions;
        this.queue = queue;
        this.buffered = buffered;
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
        if (!queue.hasCapacity() || !buffered.hasCapacity(limits.readBytes())) {
            return;
        }
        List<WalPartition> readable = new ArrayList<>();
        for (WalPartition partition : unread) {
            if (partition.isReadable(now)) {
                readable.add(partition);
            }
        }
        policy.arrange(readable);
        for (int from = 0; from < readable.size(); from += limits.taskPartitions()) {
            List<WalPartition> group =
                    readable.subList(from, Math.min(from + limits.taskPartitions(), readable.size()));
            submit(group, since);
            group.forEach(unread::remove);
            unread.addAll(group);
        }
    }

    private void submit(List<WalPartition> group, long since) {
        RLMWalTask task = new RLMWalTask(group, since, limits.readBytes(), queue, buffered, metrics, throttle);
        if (task.addFileRanges()) {
            task.run();
            return;
        }
        task.enqueue(); // The file ranges need not wait for a reader.
        try {
            readers.execute(task);
        } catch (RuntimeException | Error e) {
            task.cancel(); // Thread creation failed; the next scan retries.
            throw e;
        }
    }
}
