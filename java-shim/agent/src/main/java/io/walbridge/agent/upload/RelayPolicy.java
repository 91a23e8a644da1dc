// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.upload;

import io.walbridge.agent.kafka.Broker;
import io.walbridge.agent.kafka.LeaderPartition;
import org.apache.kafka.common.Uuid;

import java.time.Duration;
import java.util.Collection;
import java.util.HashMap;
import java.util.HashSet;
import java.util.Map;
import java.util.Set;
import java.util.TreeMap;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.locks.LockSupport;

/**
 * The upload policy of relayed partitions (ADR 24). They start at the log end, skip a backlog, and are never retried,
 * because followers receive missing batches inline.
 */
final class RelayPolicy implements UploadPolicy {
    /** An upload that is further behind the log end than this is of no use to in-sync followers. */
    private static final Duration MAX_LAG = Duration.ofMillis(500);
    /** How often leadership is checked while there are no appends. */
    private static final Duration POLL_INTERVAL = Duration.ofMillis(100);
    private static final Duration IDLE_INTERVAL = Duration.ofMinutes(1);

    private final Broker broker;
    private final DirtyPartitions dirtyPartitions;
    private final Map<LeaderPartition, WalPartition> uploads = new ConcurrentHashMap<>();
    private volatile Set<Uuid> topics = Set.of();
    private volatile Duration interval = Duration.ZERO;

    // The remaining fields belong to the scanner's thread.
    private Set<Uuid> seenTopics = Set.of();
    private long seenVersion = -1;
    private long lagCheckedAt = System.nanoTime();
    private Map<WalPartition, Long> logEndAtLastCheck = Map.of();

    RelayPolicy(Broker broker, DirtyPartitions dirtyPartitions) {
        this.broker = broker;
        this.dirtyPartitions = dirtyPartitions;
    }

    /** Sets the ids of the relayed topics. Does not block. */
    void setTopics(Set<Uuid> relayed) {
        topics = relayed;
        dirtyPartitions.wake();
    }

    /** Sets the minimum time from one upload to the next. */
    void setInterval(Duration minimum) {
        interval = minimum;
    }

    /** Removes the append listeners, once the engine has stopped. */
    void stopUploads() {
        uploads.values().forEach(WalPartition::stop);
        uploads.clear();
    }

    @Override
    public void refresh(long now) {
        Set<Uuid> relayed = topics;
        long version = broker.leadershipVersion();
        boolean isCheckDue = now - lagCheckedAt >= MAX_LAG.toNanos();
        if (relayed == seenTopics && version == seenVersion && !isCheckDue) {
            return;
        }
        Set<LeaderPartition> leaders = new HashSet<>(broker.leaderPartitions(relayed));
        leaders.removeIf(leader -> !leader.isReplicated());
        uploads.keySet().stream().filter(leader -> !leaders.contains(leader)).toList()
                .forEach(obsolete -> uploads.remove(obsolete).stop());
        leaders.forEach(leader -> uploads.computeIfAbsent(leader, this::begin));
        seenTopics = relayed;
        seenVersion = version;
        if (isCheckDue) {
            lagCheckedAt = now;
            skipLaggingUploads();
        }
    }

    private WalPartition begin(LeaderPartition leader) {
        long start = leader.logEndOffset();
        WalPartition upload = new WalPartition(leader, true, new TreeMap<>(Map.of(leader.leaderEpoch(), start)),
                dirtyPartitions, start, null, null);
        upload.begin();
        return upload;
    }

    private void skipLaggingUploads() {
        Map<WalPartition, Long> logEnds = new HashMap<>();
        for (WalPartition upload : uploads.values()) {
            long end = upload.leader().logEndOffset();
            logEnds.put(upload, end);
            if (upload.next() < logEndAtLastCheck.getOrDefault(upload, 0L)) {
                upload.skipTo(end);
            }
        }
        logEndAtLastCheck = logEnds;
    }

    /** Skips deleted records, which are not a WAL gap here. */
    @Override
    public void limitBacklog(Collection<WalPartition> unread, long now) {
        unread.stream().filter(partition -> partition.leader().isStillLeader())
                .forEach(partition -> partition.skipTo(partition.leader().firstRequiredOffset()));
    }

    /** Waits for the whole interval, because the daemon responds at once and each upload costs a bucket write. */
    @Override
    public void linger(long scanStartNanos) {
        for (long left; (left = scanStartNanos + interval.toNanos() - System.nanoTime()) > 0; ) {
            LockSupport.parkNanos(this, left);
        }
    }

    @Override
    public Duration idleInterval() {
        return seenTopics.isEmpty() ? IDLE_INTERVAL : POLL_INTERVAL;
    }

    @Override
    public boolean isDurable() {
        return false;
    }
}
