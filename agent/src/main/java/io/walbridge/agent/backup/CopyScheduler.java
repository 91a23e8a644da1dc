// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.backup;

import com.google.protobuf.ByteString;
import io.walbridge.agent.broker.Broker;
import io.walbridge.agent.broker.LeaderPartition;
import io.walbridge.agent.upload.DirtyPartitions;
import io.walbridge.agent.worker.LogThrottle;
import io.walbridge.proto.v1.ReportAgentResponse;
import io.walbridge.shim.ProtoMapping;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

import java.time.Duration;
import java.util.List;
import java.util.Set;
import java.util.concurrent.atomic.AtomicLong;

/** Advances the {@link CopySeries} of all partitions, and holds what they share. Thread-safe. */
final class CopyScheduler {
    /** The time between two rounds while a copy is uploading. It bounds the pause between two segments. */
    private static final Duration BUSY_INTERVAL = Duration.ofMillis(50);
    private static final Duration IDLE_INTERVAL = Duration.ofSeconds(1);

    private static final Logger LOG = LoggerFactory.getLogger(CopyScheduler.class);

    private final Broker broker;
    private final DirtyPartitions dirtyPartitions;
    private final AtomicLong numbers;
    private final LogThrottle throttle;
    private final OpenSegments openSegments = new OpenSegments();
    /** The ids of the copies that may begin. */
    private volatile Set<ByteString> pinned = Set.of();

    /** @param numbers counts the copies of the broker's process */
    CopyScheduler(Broker broker, DirtyPartitions dirtyPartitions, AtomicLong numbers, LogThrottle throttle) {
        this.broker = broker;
        this.dirtyPartitions = dirtyPartitions;
        this.numbers = numbers;
        this.throttle = throttle;
    }

    /** Records the daemon's response to a report. Only one thread may call it. */
    void update(ReportAgentResponse response) {
        pinned = Set.copyOf(response.getPinnedCopiesList());
    }

    /** Runs one round, and returns the time until the next. It opens files under Kafka's locks, so its thread must never be interrupted. */
    Duration advance(List<PartitionBackup> uploads, long nowNanos) {
        openSegments.beginRound();
        boolean isBusy = false;
        for (PartitionBackup upload : uploads) {
            isBusy |= upload.copies().advance(nowNanos);
        }
        return isBusy ? BUSY_INTERVAL : IDLE_INTERVAL;
    }

    LogCopy newCopy(LeaderPartition leader) {
        return new LogCopy(leader, broker.epoch(), numbers.incrementAndGet(), openSegments);
    }

    void beginIfPinned(LogCopy copy, long originalsFrom) {
        if (pinned.contains(ProtoMapping.bytes(copy.id().topicId()))) {
            copy.begin(dirtyPartitions, originalsFrom);
        }
    }

    void logAbandoned(LeaderPartition leader, String reason) {
        if (leader.isStillLeader() && throttle.allows(leader.id())) {
            LOG.warn("Abandoning the copy of the compacted partition {}, because {}; a new copy follows", leader, reason);
        }
    }
}
