// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.kafka;

import io.walbridge.agent.broker.BrokerEvents;
import io.walbridge.agent.broker.LeaderPartition;
import io.walbridge.agent.broker.LogHooks;
import io.walbridge.agent.durable.AckEvents;
import io.walbridge.agent.durable.DiscardedSegments;
import io.walbridge.agent.durable.DurableAcks;
import io.walbridge.agent.hook.HookCallException;
import org.apache.kafka.common.TopicIdPartition;
import org.apache.kafka.common.Uuid;
import org.apache.kafka.common.config.AbstractConfig;
import org.apache.kafka.common.config.TopicConfig;

import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.file.Path;
import java.util.Collection;
import java.util.List;
import java.util.NavigableMap;
import java.util.Objects;
import java.util.Optional;
import java.util.TreeMap;

/** Wraps a kafka.cluster.Partition and its UnifiedLog. */
final class KafkaLeaderPartition implements LeaderPartition {
    private final LogHooks hooks;
    private final Object partition;
    private final Object log;
    private final TopicIdPartition id;
    private final int leaderEpoch;
    /** Null if durable acks are disabled. */
    private final DurableAcks acks;
    private volatile ReadEnd readEnd;

    KafkaLeaderPartition(LogHooks hooks, Object partition, Object log, TopicIdPartition id, int leaderEpoch,
                      DurableAcks acks) {
        this.hooks = hooks;
        this.partition = partition;
        this.log = log;
        this.id = id;
        this.leaderEpoch = leaderEpoch;
        this.acks = acks;
    }

    @Override
    public TopicIdPartition id() {
        return id;
    }

    @Override
    public int leaderEpoch() {
        return leaderEpoch;
    }

    /**
     * Kafka does not update the leader and the epoch atomically. Epochs only increase, so checking the epoch before and
     * after the leader gives a consistent result.
     */
    @Override
    public boolean isStillLeader() {
        try {
            return (int) hooks.getLeaderEpoch.invokeExact(partition) == leaderEpoch
                    && (boolean) hooks.isLeader.invokeExact(partition)
                    && (int) hooks.getLeaderEpoch.invokeExact(partition) == leaderEpoch;
        } catch (Throwable e) {
            throw HookCallException.rethrow(e);
        }
    }

    @Override
    public long logStartOffset() {
        try {
            return (long) hooks.logStartOffset.invokeExact(log);
        } catch (Throwable e) {
            throw HookCallException.rethrow(e);
        }
    }

    @Override
    public long logEndOffset() {
        try {
            return (long) hooks.logEndOffset.invokeExact(log);
        } catch (Throwable e) {
            throw HookCallException.rethrow(e);
        }
    }

    @Override
    public long highWatermark() {
        return HookCallException.call(() -> (long) hooks.highWatermark.invokeExact(log));
    }

    @Override
    public long firstRequiredOffset() {
        return HookCallException.call(() -> {
            long start = logStartOffset();
            if (!(boolean) hooks.remoteLogEnabled.invokeExact(log)) {
                return start; // Any tiered segments are gone.
            }
            long local = (long) hooks.localLogStartOffset.invokeExact(log);
            long tier = (long) hooks.highestOffsetInRemoteStorage.invokeExact(log) + 1;
            return Math.max(start, Math.max(local, tier));
        });
    }

    @Override
    public long bytesFrom(long offset) {
        return HookCallException.call(() -> {
            Object at = (Object) hooks.offsetMetadata.invokeExact(log, offset);
            long segment = (long) hooks.segmentBaseOffset.invokeExact(at);
            long bytes = -Math.max(0, (int) hooks.positionInSegment.invokeExact(at));
            for (Object each : (Collection<?>) (Object) hooks.logSegments.invokeExact(log)) {
                if ((long) hooks.baseOffset.invokeExact(each) >= segment) {
                    bytes += (int) hooks.segmentSize.invokeExact(each);
                }
            }
            return Math.max(0, bytes);
        });
    }

    @Override
    public boolean isReplicated() {
        return HookCallException.call(() -> {
            Object others = (Object) hooks.remoteReplicas.invokeExact(partition);
            return !(boolean) hooks.isEmpty.invokeExact(others);
        });
    }

    @Override
    public boolean hasReplicaInSync() {
        return HookCallException.call(() ->
                (int) hooks.size.invokeExact((Object) hooks.inSyncReplicaIds.invokeExact(partition)) > 1);
    }

    @Override
    public ByteBuffer read(long offset, int maxBytes) throws IOException {
        try {
            ReadEnd before = readEnd;
            ByteBuffer bytes = before == null ? null : continueRead(before, offset, maxBytes);
            return bytes == null ? seekAndRead(offset, maxBytes) : bytes;
        } catch (IOException e) {
            throw e;
        } catch (Throwable e) {
            throw HookCallException.rethrow(e);
        }
    }

    /**
     * The position at which a read reached the log end.
     *
     * @param records the FileRecords slice that was read, which starts at file position {@code begin}
     */
    private record ReadEnd(Object records, int begin, long segment, int position, long offset) {
        ReadEnd movedTo(LogHooks hooks, Object end) throws Throwable {
            return new ReadEnd(records, begin, segment, (int) hooks.positionInSegment.invokeExact(end),
                    (long) hooks.messageOffset.invokeExact(end));
        }
    }

    /**
     * Continues the previous read, or returns null if that is not possible. This avoids Kafka's offset lookup, which
     * scans batch headers and costs more than the read itself.
     */
    private ByteBuffer continueRead(ReadEnd from, long offset, int maxBytes) throws Throwable {
        Object end = (Object) hooks.logEndOffsetMetadata.invokeExact(log);
        int size = appendedBytes(from, end, offset, maxBytes);
        if (size == 0) {
            return null;
        }
        ByteBuffer bytes = ByteBuffer.allocate(size);
        hooks.readInto.invokeExact(from.records, (Object) bytes, from.position - from.begin);
        if (bytes.remaining() < size || bytes.getLong(0) != offset) {
            return null;
        }
        readEnd = from.movedTo(hooks, end);
        return bytes;
    }

    /** Bytes appended since the previous read, or 0 if that read did not end at offset or the segment has rolled. */
    private int appendedBytes(ReadEnd from, Object end, long offset, int maxBytes) throws Throwable {
        if (offset != from.offset || (long) hooks.segmentBaseOffset.invokeExact(end) != from.segment) {
            return 0;
        }
        int size = (int) hooks.positionInSegment.invokeExact(end) - from.position;
        return size > 0 && size <= maxBytes ? size : 0;
    }

    private ByteBuffer seekAndRead(long offset, int maxBytes) throws Throwable {
        readEnd = null;
        Object toLogEnd = (Object) hooks.readToLogEnd.invokeExact();
        Object fetched = (Object) hooks.read.invokeExact(log, offset, maxBytes, toLogEnd, true);
        Object records = (Object) hooks.fetchedRecords.invokeExact(fetched);
        if (!hooks.fileRecords.isInstance(records)) {
            return ByteBuffer.allocate(0); // MemoryRecords.EMPTY: offset is the log end.
        }
        ByteBuffer bytes = ByteBuffer.allocate((int) hooks.sizeInBytes.invokeExact(records));
        hooks.readInto.invokeExact(records, (Object) bytes, 0);
        Object from = (Object) hooks.fetchedFrom.invokeExact(fetched);
        int begin = (int) hooks.positionInSegment.invokeExact(from);
        long segment = (long) hooks.segmentBaseOffset.invokeExact(from);
        Object end = (Object) hooks.logEndOffsetMetadata.invokeExact(log);
        int position = (int) hooks.positionInSegment.invokeExact(end);
        if (segment == (long) hooks.segmentBaseOffset.invokeExact(end) && begin + bytes.remaining() == position) {
            readEnd = new ReadEnd(records, begin, segment, position, (long) hooks.messageOffset.invokeExact(end));
        }
        return bytes;
    }

    @Override
    public void markDurable(long offset) {
        try {
            if (acks != null && isStillLeader()) {
                acks.markDurable(partition, log, leaderEpoch, offset);
            }
        } catch (Throwable e) {
            throw HookCallException.rethrow(e);
        }
    }

    @Override
    public void releaseAcks() {
        try {
            if (acks != null) {
                acks.release(partition, log);
            }
        } catch (Throwable e) {
            throw HookCallException.rethrow(e);
        }
    }

    @Override
    public boolean requiresDurableAcks() {
        return acks != null && HookCallException.call(() -> acks.isRequired(log));
    }

    @Override
    public boolean needsRecovery() {
        return acks != null && HookCallException.call(() -> acks.needsRecovery(partition, log));
    }

    @Override
    public RecoveryGoal markRecovering() {
        return HookCallException.call(() -> acks.markRecovering(log));
    }

    @Override
    public void markReleased() {
        try {
            acks.markReleased(partition, log);
        } catch (Throwable e) {
            throw HookCallException.rethrow(e);
        }
    }

    @Override
    public boolean isRefused() {
        return acks != null && HookCallException.call(() -> acks.isRefused(log));
    }

    @Override
    public List<Integer> staleReplicas() {
        return hasReplicaInSync() ? List.of() : acks.metadata().otherOriginalReplicas(id.topicPartition());
    }

    @Override
    public void markRecovered() {
        try {
            acks.markRecovered(log, leaderEpoch);
        } catch (Throwable e) {
            throw HookCallException.rethrow(e);
        }
    }

    boolean isBlocked() {
        return HookCallException.call(() -> acks.isBlocked(partition, log));
    }

    @Override
    public boolean isLossAccepted() {
        String accepted = Objects.toString(acks.metadata().config().originals().get(AckEvents.ACCEPT_LOSS), "");
        return List.of(accepted.trim().split("\\s*,\\s*")).contains(AckEvents.lossAcceptance(this));
    }

    @Override
    public NavigableMap<Long, Long> gaps() {
        return HookCallException.call(() -> {
            NavigableMap<Long, Long> gaps = new TreeMap<>();
            long next = Long.MAX_VALUE;
            for (Object segment : (Collection<?>) (Object) hooks.logSegments.invokeExact(log)) {
                long base = (long) hooks.baseOffset.invokeExact(segment);
                if (next < base) {
                    gaps.put(next, base);
                }
                next = Math.max(logStartOffset(), acks.nextOffset(segment));
            }
            return gaps;
        });
    }

    @Override
    public Optional<Path> saveSegments(long offset) {
        return HookCallException.call(() -> DiscardedSegments.save(acks.directory(log), offset));
    }

    @Override
    public void truncate(long offset, boolean restart) {
        try {
            acks.prepareTruncation(partition, log);
        } catch (Throwable e) {
            throw HookCallException.rethrow(e);
        }
        acks.change(this, partition, log, forAcks -> {
            if (restart) {
                Object sameLogStart = (Object) forAcks.sameLogStart.invokeExact(partition);
                forAcks.restart.invokeExact(partition, offset, false, sameLogStart);
            } else {
                forAcks.truncate.invokeExact(partition, offset, false);
            }
        });
    }

    @Override
    public void append(ByteBuffer batches) {
        acks.change(this, partition, log, forAcks -> {
            Object records = (Object) hooks.readableRecords.invokeExact((Object) batches);
            Object appended = (Object) forAcks.appendAsFollower.invokeExact(partition, records, false, leaderEpoch);
        });
    }

    @Override
    public void beginEpoch() {
        acks.change(this, partition, log, forAcks -> {
            forAcks.assignEpochStart.invokeExact(log, leaderEpoch, logEndOffset());
            // ListOffsets and the ISR wait until the high watermark or a follower has reached this offset.
            Object start = (Object) forAcks.some.invokeExact((Object) epochHistory().lastEntry().getValue());
            forAcks.setEpochStart.invokeExact(partition, start);
        });
    }

    @Override
    public void completeDelayedRequests() {
        try {
            hooks.completeDelayedRequests.invokeExact(partition);
        } catch (Throwable e) {
            throw HookCallException.rethrow(e);
        }
    }

    @Override
    public void onAppend(Runnable listener) {
        BrokerEvents.onAppend(partition, listener);
    }

    @Override
    public void removeOnAppend(Runnable listener) {
        BrokerEvents.removeOnAppend(partition, listener);
    }

    @Override
    @SuppressWarnings("unchecked")
    public NavigableMap<Integer, Long> epochHistory() {
        return HookCallException.call(() -> {
            Object cache = (Object) hooks.leaderEpochCache.invokeExact(log);
            if (hooks.isEpochCacheOptional) {
                if (!(boolean) hooks.isDefined.invokeExact(cache)) {
                    return new TreeMap<>();
                }
                cache = (Object) hooks.get.invokeExact(cache);
            }
            return (NavigableMap<Integer, Long>) (Object) hooks.epochWithOffsets.invokeExact(cache);
        });
    }

    @Override
    public Uuid logDirId() {
        return HookCallException.call(() -> {
            Object id = (Object) hooks.logDirectoryId.invokeExact(partition);
            return (boolean) hooks.isDefined.invokeExact(id)
                    ? (Uuid) (Object) hooks.get.invokeExact(id)
                    : Uuid.ZERO_UUID;
        });
    }

    @Override
    public int segmentBytes() {
        return logConfig().getInt(TopicConfig.SEGMENT_BYTES_CONFIG);
    }

    @Override
    public boolean isCompacted() {
        return logConfig().getList(TopicConfig.CLEANUP_POLICY_CONFIG).contains(TopicConfig.CLEANUP_POLICY_COMPACT);
    }

    private AbstractConfig logConfig() {
        return HookCallException.call(() -> (AbstractConfig) (Object) hooks.logConfig.invokeExact(log));
    }

    @Override
    public boolean equals(Object other) {
        return other instanceof KafkaLeaderPartition that && partition == that.partition && log == that.log
                && leaderEpoch == that.leaderEpoch && id.equals(that.id);
    }

    @Override
    public int hashCode() {
        return Objects.hash(id, leaderEpoch);
    }

    @Override
    public String toString() {
        return id.topicPartition() + " at leader epoch " + leaderEpoch;
    }
}
