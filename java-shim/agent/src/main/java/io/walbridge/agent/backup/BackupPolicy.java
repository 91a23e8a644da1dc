// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.backup;

import io.walbridge.agent.upload.DirtyPartitions;
import io.walbridge.agent.upload.UploadCursor;
import io.walbridge.agent.upload.UploadPolicy;

import java.time.Duration;
import java.util.Collection;

/** The upload policy of the backup. Failed requests are retried, and no record is skipped. All methods run on the scanner's thread. */
final class BackupPolicy implements UploadPolicy {
    /** How long appends are collected into one upload request. It counts towards the daemon's combine.linger. */
    private static final Duration LINGER = Duration.ofMillis(10);

    private static final Duration IDLE_INTERVAL = Duration.ofSeconds(1);
    /** A periodic refresh detects changes that have no event, such as a log directory move or a new cleanup policy. */
    private static final Duration REFRESH_INTERVAL = Duration.ofSeconds(5);
    /** Replaces the refresh interval while there are no appends, to keep the CPU usage of an idle broker low. */
    private static final Duration IDLE_REFRESH_INTERVAL = Duration.ofSeconds(60);

    private final UploadRegistry registry;
    private final DirtyPartitions dirtyPartitions;
    private long lastRefreshNanos = System.nanoTime();
    private boolean hasAppendsSinceRefresh = true;

    BackupPolicy(UploadRegistry registry, DirtyPartitions dirtyPartitions) {
        this.registry = registry;
        this.dirtyPartitions = dirtyPartitions;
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
    }

    @Override
    public void linger(long scanStartNanos) {
        dirtyPartitions.linger(LINGER);
    }

    @Override
    public Duration idleInterval() {
        return IDLE_INTERVAL;
    }
}
