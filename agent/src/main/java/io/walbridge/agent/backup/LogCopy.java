// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.backup;

import io.walbridge.agent.broker.LeaderPartition;
import io.walbridge.agent.broker.SegmentFile;
import io.walbridge.agent.upload.DirtyPartitions;
import io.walbridge.agent.upload.SkippedRanges;
import io.walbridge.agent.upload.UploadCursor;
import io.walbridge.proto.frame.v1.Copy;
import io.walbridge.proto.frame.v1.Pin;
import io.walbridge.proto.frame.v1.SkipCause;
import io.walbridge.proto.frame.v1.UploadedRange;
import io.walbridge.shim.ProtoMapping;
import org.apache.kafka.common.TopicIdPartition;
import org.apache.kafka.common.Uuid;

import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.List;
import java.util.NavigableMap;
import java.util.Objects;
import java.util.Optional;
import java.util.TreeMap;
import java.util.concurrent.atomic.AtomicLong;
import java.util.stream.Stream;

/**
 * One upload of a compacted partition, under an id of its own (ADR 21). The <em>tail</em> starts at the high watermark, and uploads only
 * batches that the cleaner has not changed. The <em>backlog</em> uploads the older segments, newest first. The cleaner works from the
 * oldest segment up, so if a tombstone or an abort marker is gone when its segment is opened, the records that it hides are gone too.
 *
 * <p>The caller must serialize {@link #begin}, {@link #advance} and {@link #stop}. The other methods are thread-safe.
 */
final class LogCopy {
    /** These bits make the id a UUID of version 8, which no topic has. See catalog.TopicID.IsCopy. */
    private static final long ID_MARK = 0x8c0b;
    private static final long ID_MARK_MASK = 0xffff;
    private static final long UNKNOWN = -1;

    private final LeaderPartition leader;
    private final TopicIdPartition id;
    private final Copy order;
    private final OpenSegments openSegments;
    private final SkippedRanges skipped = new SkippedRanges();
    private final AtomicLong tailBytes = new AtomicLong();

    /** Null until the copy has begun. */
    private volatile UploadCursor tail;
    private NavigableMap<Integer, Long> epochHistory;
    /** The log start offset when the copy began. */
    private long start;
    /** The segment whose upload is in progress, and its cursor. Both are null between two segments. */
    private SegmentReader segment;
    private volatile UploadCursor backlog;
    /** The backlog has opened the offsets from here to the start of the tail. */
    private volatile long lowestOpened;
    /** The log end offset after the last segment was stored. The cleaner may have removed a value because of any record below it. */
    private long requiredEnd = UNKNOWN;
    private volatile long completedAtMs;
    /** Why the copy cannot continue, or null. */
    private volatile String failure;

    /** @param number must exceed those of the earlier copies in this broker epoch */
    LogCopy(LeaderPartition leader, long brokerEpoch, long number, OpenSegments openSegments) {
        this.leader = leader;
        this.openSegments = openSegments;
        Uuid random = Uuid.randomUuid();
        Uuid marked = new Uuid((random.getMostSignificantBits() & ~ID_MARK_MASK) | ID_MARK, random.getLeastSignificantBits());
        id = new TopicIdPartition(marked, leader.id().topicPartition());
        order = Copy.newBuilder().setSourceTopicId(ProtoMapping.bytes(leader.id().topicId())).setBrokerEpoch(brokerEpoch).setNumber(number).build();
    }

    TopicIdPartition id() {
        return id;
    }

    boolean hasBegun() {
        return tail != null;
    }

    boolean isComplete() {
        return completedAtMs > 0;
    }

    /** Returns why the copy must be abandoned. */
    Optional<String> failure() {
        return Optional.ofNullable(failure);
    }

    /** Starts the tail, unless the leadership has ended. Call it once the copy's pin is in a quorum of buckets. */
    void begin(DirtyPartitions dirtyPartitions) {
        start = leader.logStartOffset();
        epochHistory = new TreeMap<>(leader.epochHistory().headMap(leader.leaderEpoch(), true));
        lowestOpened = Math.max(start, leader.highWatermark());
        if (!leader.isStillLeader()) {
            return; // The log may have been truncated while its history and offsets were read.
        }
        // A replica that has fetched a compacted log knows its first epoch only from the first surviving batch.
        epochHistory.merge(epochHistory.firstKey(), start, Math::min);
        UploadCursor cursor = new UploadCursor(leader, epochHistory, dirtyPartitions, lowestOpened);
        cursor.copyAs(id, this::readTail);
        cursor.skipInto(skipped);
        cursor.requireOriginals(cause -> cause != SkipCause.SKIP_CAUSE_TOO_LARGE, () -> failure = "Kafka's cleaner has overtaken its upload");
        tail = cursor;
        cursor.begin();
    }

    private ByteBuffer readTail(long offset, int maxBytes) throws IOException {
        ByteBuffer bytes = leader.read(offset, maxBytes);
        tailBytes.addAndGet(bytes.remaining());
        return bytes;
    }

    /** Opens the next segment once the previous one is stored, and notes the completion. It does not wait. */
    void advance() throws IOException {
        cursors().forEach(cursor -> cursor.rejection().ifPresent(rejection -> failure = "the daemon has rejected a section: " + rejection.reason()));
        if (failure != null || (backlog != null && backlog.lag() > 0)) {
            return;
        }
        closeSegment();
        if (lowestOpened > leader.logStartOffset()) {
            openOlderSegment();
            return;
        }
        if (requiredEnd == UNKNOWN) {
            requiredEnd = leader.logEndOffset();
        }
        boolean isStored = Math.max(tail.storedEnd(), leader.logStartOffset()) >= requiredEnd;
        if (isStored && leader.highWatermark() >= requiredEnd && leader.isStillLeader()) {
            completedAtMs = System.currentTimeMillis();
        }
    }

    private void openOlderSegment() throws IOException {
        SegmentFile file = openSegments.mayAdmit() ? leader.openSegment(lowestOpened - 1).orElse(null) : null;
        if (file == null) {
            return;
        }
        if (!openSegments.tryAdmit(file.size())) {
            file.channel().close();
            return;
        }
        long from = Math.max(start, file.baseOffset());
        segment = new SegmentReader(file, from, lowestOpened, epochHistory);
        UploadCursor cursor = tail.forRange(from, lowestOpened);
        cursor.copyAs(id, segment);
        cursor.skipInto(skipped);
        backlog = cursor;
        lowestOpened = from;
        cursor.begin();
    }

    private void closeSegment() {
        if (backlog != null) {
            backlog.stop();
            backlog = null;
        }
        if (segment != null) {
            segment.close();
            openSegments.release(segment.fileBytes());
            segment = null;
        }
    }

    /** Stops the copy permanently. */
    void stop() {
        closeSegment();
        if (tail != null) {
            tail.stop();
        }
    }

    List<UploadCursor> cursors() {
        return Stream.of(backlog, tail).filter(Objects::nonNull).toList();
    }

    /** Returns the offset up to which the tail is stored. The copy must have begun. */
    long storedEnd() {
        return tail.storedEnd();
    }

    /** Returns the number of offsets that remain to be uploaded. */
    long lag() {
        long unopened = (hasBegun() ? lowestOpened : leader.logEndOffset()) - leader.logStartOffset();
        return Math.max(0, unopened) + cursors().stream().mapToLong(UploadCursor::lag).sum();
    }

    /** Whether the tail has more bytes than the log, so that a new copy would be much smaller than this one. */
    boolean hasOutgrownLog() {
        return tailBytes.get() > leader.sizeInBytes();
    }

    /** Returns the copy's pin, given the topic's own pin of the same report. */
    Pin pin(Pin.Builder own) {
        long completedAt = completedAtMs; // It is read first, so that the offsets are no older than the completion.
        long logStart = leader.logStartOffset();
        Pin.Builder pin = Pin.newBuilder()
                .setTopicId(ProtoMapping.bytes(id.topicId()))
                .setTopic(own.getTopic())
                .setPartition(own.getPartition())
                .setPartitionCount(own.getPartitionCount())
                .setLeaderEpoch(own.getLeaderEpoch())
                .setReportedAtMs(own.getReportedAtMs())
                .setBackedUp(true)
                .setLogStartOffset(logStart)
                .setFirstRequiredOffset(logStart)
                .setRestoreStartOffset(logStart)
                .setHighWatermark(leader.highWatermark())
                .setCopy(order.toBuilder().setCompletedAtMs(completedAt));
        if (hasBegun()) {
            long end = Math.max(logStart, storedEnd()); // It is read first, so that the skipped ranges explain all gaps below it.
            pin.setUploaded(UploadedRange.newBuilder()
                    .setStartOffset(completedAt > 0 ? logStart : end)
                    .setEndOffset(end)
                    .setLocalLogStartOffset(logStart));
        }
        return pin.addAllSkipped(skipped.from(logStart)).build();
    }
}
