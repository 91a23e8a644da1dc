// SPDX-License-Identifier: Apache-2.0
package org.apache.kafka.server.log.remote.storage;

import org.apache.kafka.common.TopicIdPartition;
import org.apache.kafka.common.Uuid;
import org.apache.kafka.server.log.remote.storage.RemoteLogSegmentMetadata.CustomMetadata;

import java.util.Collections;
import java.util.Map;
import java.util.NavigableMap;
import java.util.Objects;
import java.util.Optional;
import java.util.TreeMap;

/**
 * Describes the metadata about a section of an active log segment in the remote storage: consecutive record batches
 * of one partition, all of one leader epoch. The KIP uses this class but does not define it; this definition has the
 * fields needed to restore the section. Immutable.
 *
 * <p>A section starts as {@link RemoteLogSegmentState#COPY_SEGMENT_STARTED}, belongs to a combined log segment after
 * {@link #createWithUpdate(Uuid)}, and has its place in it after
 * {@link #createWithUpdate(RemoteWalLogSegmentMetadataUpdate)}.
 */
public class RemoteWalLogSegmentMetadata extends RemoteLogMetadata {

    /** The fields that no update changes. */
    private record Section(RemoteLogSegmentId remoteLogSegmentId, long startOffset, long endOffset, long maxTimestampMs,
                           long brokerEpoch, int leaderEpoch, NavigableMap<Integer, Long> segmentLeaderEpochs,
                           long logStartOffset, Uuid logDirId, int segmentBytes) {}

    /** The state and location of the copy, which an update replaces. */
    private record Copy(int brokerId, long eventTimestampMs, Optional<CustomMetadata> customMetadata,
                        RemoteLogSegmentState state, Optional<Uuid> combinedSegmentId, long startFilePosition,
                        long endFilePosition) {}

    private final Section section;
    private final Copy copy;

    /**
     * Creates an instance with the given metadata of a section.
     *
     * <p>{@code segmentLeaderEpochs} is the partition's epoch history up to {@code leaderEpoch}, and not only the part
     * that falls into the section, since a restored log must start with all of it.
     *
     * @param remoteLogSegmentId  Universally unique remote log segment id.
     * @param startOffset         Start offset of the section, inclusive.
     * @param endOffset           End offset of the section, inclusive.
     * @param maxTimestampMs      Maximum record timestamp of the section in milliseconds, or -1 if it has none.
     * @param brokerId            Broker id from which this event is generated.
     * @param brokerEpoch         KRaft epoch of that broker.
     * @param eventTimestampMs    Epoch time in milliseconds at which the section is copied to the remote storage.
     * @param leaderEpoch         Leader epoch of the partition under which the section is copied.
     * @param segmentLeaderEpochs Leader epochs of the partition and their start offsets, up to leaderEpoch; not empty.
     * @param logStartOffset      Log start offset of the partition.
     * @param logDirId            Id of the log directory that holds the partition.
     * @param segmentBytes        Topic's segment.bytes.
     * @param customMetadata      Custom metadata of the combined log segment.
     * @param state               State of the section.
     * @param combinedSegmentId   Universally unique id of the combined log segment.
     * @param startFilePosition   Position of the section's first byte in the combined log segment, or -1.
     * @param endFilePosition     Position of the section's last byte in the combined log segment, inclusive, or -1.
     */
    public RemoteWalLogSegmentMetadata(RemoteLogSegmentId remoteLogSegmentId,
                                       long startOffset,
                                       long endOffset,
                                       long maxTimestampMs,
                                       int brokerId,
                                       long brokerEpoch,
                                       long eventTimestampMs,
                                       int leaderEpoch,
                                       Map<Integer, Long> segmentLeaderEpochs,
                                       long logStartOffset,
                                       Uuid logDirId,
                                       int segmentBytes,
                                       Optional<CustomMetadata> customMetadata,
                                       RemoteLogSegmentState state,
                                       Optional<Uuid> combinedSegmentId,
                                       long startFilePosition,
                                       long endFilePosition) {
        super(brokerId, eventTimestampMs);
        Objects.requireNonNull(remoteLogSegmentId, "remoteLogSegmentId can not be null");
        if (startOffset < 0) {
            throw new IllegalArgumentException("Unexpected start offset = " + startOffset + ". StartOffset for a "
                    + "remote segment cannot be negative");
        }
        if (endOffset < startOffset) {
            throw new IllegalArgumentException("Unexpected end offset = " + endOffset + ". EndOffset for a remote "
                    + "segment cannot be less than startOffset = " + startOffset);
        }
        if (segmentLeaderEpochs == null || segmentLeaderEpochs.isEmpty()) {
            throw new IllegalArgumentException("segmentLeaderEpochs can not be null or empty");
        }
        Objects.requireNonNull(logDirId, "logDirId can not be null");
        Objects.requireNonNull(customMetadata, "customMetadata can not be null");
        Objects.requireNonNull(state, "state can not be null");
        Objects.requireNonNull(combinedSegmentId, "combinedSegmentId can not be null");
        section = new Section(remoteLogSegmentId, startOffset, endOffset, maxTimestampMs, brokerEpoch, leaderEpoch,
                Collections.unmodifiableNavigableMap(new TreeMap<>(segmentLeaderEpochs)), logStartOffset, logDirId,
                segmentBytes);
        copy = new Copy(brokerId, eventTimestampMs, customMetadata, state, combinedSegmentId, startFilePosition,
                endFilePosition);
    }

    /**
     * Creates an instance with the given metadata of a section that is not copied yet: it belongs to no combined log
     * segment and its state is {@link RemoteLogSegmentState#COPY_SEGMENT_STARTED}.
     *
     * @param remoteLogSegmentId  Universally unique remote log segment id.
     * @param startOffset         Start offset of the section, inclusive.
     * @param endOffset           End offset of the section, inclusive.
     * @param maxTimestampMs      Maximum record timestamp of the section in milliseconds, or -1 if it has none.
     * @param brokerId            Broker id from which this event is generated.
     * @param brokerEpoch         KRaft epoch of that broker.
     * @param eventTimestampMs    Epoch time in milliseconds at which the section is copied to the remote storage.
     * @param leaderEpoch         Leader epoch of the partition under which the section is copied.
     * @param segmentLeaderEpochs Leader epochs of the partition and their start offsets, up to leaderEpoch; not empty.
     * @param logStartOffset      Log start offset of the partition.
     * @param logDirId            Id of the log directory that holds the partition.
     * @param segmentBytes        Topic's segment.bytes.
     */
    public RemoteWalLogSegmentMetadata(RemoteLogSegmentId remoteLogSegmentId,
                                       long startOffset,
                                       long endOffset,
                                       long maxTimestampMs,
                                       int brokerId,
                                       long brokerEpoch,
                                       long eventTimestampMs,
                                       int leaderEpoch,
                                       Map<Integer, Long> segmentLeaderEpochs,
                                       long logStartOffset,
                                       Uuid logDirId,
                                       int segmentBytes) {
        this(remoteLogSegmentId, startOffset, endOffset, maxTimestampMs, brokerId, brokerEpoch, eventTimestampMs,
                leaderEpoch, segmentLeaderEpochs, logStartOffset, logDirId, segmentBytes, Optional.empty(),
                RemoteLogSegmentState.COPY_SEGMENT_STARTED, Optional.empty(), -1, -1);
    }

    private RemoteWalLogSegmentMetadata(Section section, Copy copy) {
        super(copy.brokerId, copy.eventTimestampMs);
        this.section = section;
        this.copy = copy;
    }

    /** @return unique id of this section. */
    public RemoteLogSegmentId remoteLogSegmentId() {
        return section.remoteLogSegmentId;
    }

    /** @return Start offset of this section (inclusive). */
    public long startOffset() {
        return section.startOffset;
    }

    /** @return End offset of this section (inclusive). */
    public long endOffset() {
        return section.endOffset;
    }

    /** @return Maximum record timestamp of this section in milliseconds, or -1 if it has none. */
    public long maxTimestampMs() {
        return section.maxTimestampMs;
    }

    /** @return KRaft epoch of the broker that copied this section. */
    public long brokerEpoch() {
        return section.brokerEpoch;
    }

    /** @return Leader epoch of the partition under which this section was copied. */
    public int leaderEpoch() {
        return section.leaderEpoch;
    }

    /**
     * @return Map of leader epoch vs start offset, the partition's epoch history up to {@link #leaderEpoch()};
     * unmodifiable and not empty.
     */
    public NavigableMap<Integer, Long> segmentLeaderEpochs() {
        return section.segmentLeaderEpochs;
    }

    /** @return Log start offset of the partition when this section was copied. */
    public long logStartOffset() {
        return section.logStartOffset;
    }

    /** @return Id of the log directory that holds the partition. */
    public Uuid logDirId() {
        return section.logDirId;
    }

    /** @return the topic's segment.bytes. */
    public int segmentBytes() {
        return section.segmentBytes;
    }

    /** @return Custom metadata of the combined log segment. */
    public Optional<CustomMetadata> customMetadata() {
        return copy.customMetadata;
    }

    /** @return the state of this section. */
    public RemoteLogSegmentState state() {
        return copy.state;
    }

    /** @return unique id of the combined log segment to which this section belongs. */
    public Optional<Uuid> combinedSegmentId() {
        return copy.combinedSegmentId;
    }

    /**
     * @return position of this section's first byte in the combined log segment, or -1 if it is not copied yet.
     */
    public long startFilePosition() {
        return copy.startFilePosition;
    }

    /**
     * @return position of this section's last byte in the combined log segment, inclusive, or -1 if it is not copied
     * yet.
     */
    public long endFilePosition() {
        return copy.endFilePosition;
    }

    @Override
    public TopicIdPartition topicIdPartition() {
        return remoteLogSegmentId().topicIdPartition();
    }

    /**
     * Creates a new RemoteWalLogSegmentMetadata that belongs to the given combined log segment. This method will not
     * update this instance.
     *
     * @param combinedSegmentId unique id of the combined log segment.
     * @return a new instance that differs from this one in the combined log segment.
     */
    public RemoteWalLogSegmentMetadata createWithUpdate(Uuid combinedSegmentId) {
        return new RemoteWalLogSegmentMetadata(section, new Copy(brokerId(), eventTimestampMs(), customMetadata(),
                state(), Optional.of(combinedSegmentId), startFilePosition(), endFilePosition()));
    }

    /**
     * Creates a new RemoteWalLogSegmentMetadata applying the given {@code rwlsmUpdate} on this instance. This method
     * will not update this instance.
     *
     * @param rwlsmUpdate update to be applied.
     * @return a new instance created by applying the given update on this instance.
     */
    public RemoteWalLogSegmentMetadata createWithUpdate(RemoteWalLogSegmentMetadataUpdate rwlsmUpdate) {
        if (!remoteLogSegmentId().equals(rwlsmUpdate.remoteLogSegmentId())) {
            throw new IllegalArgumentException("Given rwlsmUpdate does not have this instance's remoteLogSegmentId.");
        }
        return new RemoteWalLogSegmentMetadata(section, new Copy(rwlsmUpdate.brokerId(), rwlsmUpdate.eventTimestampMs(),
                rwlsmUpdate.customMetadata(), rwlsmUpdate.state(), Optional.of(rwlsmUpdate.combinedSegmentId()),
                rwlsmUpdate.startFilePosition(), rwlsmUpdate.endFilePosition()));
    }

    @Override
    public boolean equals(Object o) {
        return o instanceof RemoteWalLogSegmentMetadata that && getClass() == o.getClass()
                && section.equals(that.section) && copy.equals(that.copy);
    }

    @Override
    public int hashCode() {
        return Objects.hash(section, copy);
    }

    @Override
    public String toString() {
        return "RemoteWalLogSegmentMetadata{" + section + ", " + copy + "}";
    }
}
