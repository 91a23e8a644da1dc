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
import java.util.OptionalLong;
import java.util.TreeMap;

/**
 * A <em>section</em> is consecutive record batches of one partition, all of one leader epoch. The KIP uses this class but does
 * not define it. This definition has the fields that a restore needs. Immutable.
 *
 * <p>A section starts in the state {@link RemoteLogSegmentState#COPY_SEGMENT_STARTED}. {@link #createWithUpdate(Uuid)} assigns
 * it to a combined segment, and {@link #createWithUpdate(RemoteWalLogSegmentMetadataUpdate)} adds its positions there.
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
    private final OptionalLong highWatermark;
    private final Copy copy;

    /**
     * Describes a section in any state. The accessors explain the other parameters.
     *
     * @param startOffset the first offset
     * @param endOffset the last offset, inclusive
     * @param maxTimestampMs see {@link #maxTimestampMs()}
     * @param brokerId the broker that makes the copy
     * @param eventTimestampMs when the copy is made, in Unix milliseconds
     * @param segmentLeaderEpochs see {@link #segmentLeaderEpochs()}
     * @throws IllegalArgumentException if startOffset is negative or above endOffset, or there is no leader epoch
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
        highWatermark = OptionalLong.empty();
        copy = new Copy(brokerId, eventTimestampMs, customMetadata, state, combinedSegmentId, startFilePosition,
                endFilePosition);
    }

    /**
     * Describes a section that is about to be copied, and belongs to no combined segment yet. The parameters are those of the
     * other constructor.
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

    private RemoteWalLogSegmentMetadata(Section section, OptionalLong highWatermark, Copy copy) {
        super(copy.brokerId, copy.eventTimestampMs);
        this.section = section;
        this.highWatermark = highWatermark;
        this.copy = copy;
    }

    /** Returns the section's id, which includes its partition. */
    public RemoteLogSegmentId remoteLogSegmentId() {
        return section.remoteLogSegmentId;
    }

    /** Returns the first offset. */
    public long startOffset() {
        return section.startOffset;
    }

    /** Returns the last offset, inclusive. */
    public long endOffset() {
        return section.endOffset;
    }

    /** Returns the largest timestamp of the records in Unix milliseconds, or -1 if they have none. */
    public long maxTimestampMs() {
        return section.maxTimestampMs;
    }

    /** Returns the KRaft epoch of the broker that makes the copy. */
    public long brokerEpoch() {
        return section.brokerEpoch;
    }

    /** Returns the partition's leader epoch at the time of the copy. */
    public int leaderEpoch() {
        return section.leaderEpoch;
    }

    /**
     * Returns the start offset of each leader epoch up to {@link #leaderEpoch()}. It includes the epochs before this section,
     * because a restored log needs all of them. The map is unmodifiable and not empty.
     */
    public NavigableMap<Integer, Long> segmentLeaderEpochs() {
        return section.segmentLeaderEpochs;
    }

    /** Returns the partition's log start offset at the time of the copy. */
    public long logStartOffset() {
        return section.logStartOffset;
    }

    /** Returns the partition's high watermark just before the batches were read, if it is known. */
    public OptionalLong highWatermark() {
        return highWatermark;
    }

    /** Returns the id of the log directory that has the partition. */
    public Uuid logDirId() {
        return section.logDirId;
    }

    /** Returns the topic's segment.bytes. */
    public int segmentBytes() {
        return section.segmentBytes;
    }

    /** Returns the storage manager's own description of where the combined segment is. It is empty before the copy. */
    public Optional<CustomMetadata> customMetadata() {
        return copy.customMetadata;
    }

    /** Returns how far the copy or the deletion has progressed. */
    public RemoteLogSegmentState state() {
        return copy.state;
    }

    /** Returns the id of the combined segment, once the section has been assigned to one. */
    public Optional<Uuid> combinedSegmentId() {
        return copy.combinedSegmentId;
    }

    /** Returns the position of the section's first byte in the combined segment, or -1 before the copy. */
    public long startFilePosition() {
        return copy.startFilePosition;
    }

    /** Returns the position of the section's last byte in the combined segment, or -1 before the copy. */
    public long endFilePosition() {
        return copy.endFilePosition;
    }

    @Override
    public TopicIdPartition topicIdPartition() {
        return remoteLogSegmentId().topicIdPartition();
    }

    /** Returns a copy that has a {@link #highWatermark()}. A restore needs it to tell a lost record from an unacknowledged one. */
    public RemoteWalLogSegmentMetadata withHighWatermark(long offset) {
        return new RemoteWalLogSegmentMetadata(section, OptionalLong.of(offset), copy);
    }

    /** Returns a copy that belongs to the combined segment. */
    public RemoteWalLogSegmentMetadata createWithUpdate(Uuid combinedSegmentId) {
        return new RemoteWalLogSegmentMetadata(section, highWatermark, new Copy(brokerId(), eventTimestampMs(), customMetadata(),
                state(), Optional.of(combinedSegmentId), startFilePosition(), endFilePosition()));
    }

    /**
     * Returns a copy that has the update's location, state, broker and timestamp.
     *
     * @throws IllegalArgumentException if the update is for another section
     */
    public RemoteWalLogSegmentMetadata createWithUpdate(RemoteWalLogSegmentMetadataUpdate rwlsmUpdate) {
        if (!remoteLogSegmentId().equals(rwlsmUpdate.remoteLogSegmentId())) {
            throw new IllegalArgumentException("Given rwlsmUpdate does not have this instance's remoteLogSegmentId.");
        }
        return new RemoteWalLogSegmentMetadata(section, highWatermark, new Copy(rwlsmUpdate.brokerId(), rwlsmUpdate.eventTimestampMs(),
                rwlsmUpdate.customMetadata(), rwlsmUpdate.state(), Optional.of(rwlsmUpdate.combinedSegmentId()),
                rwlsmUpdate.startFilePosition(), rwlsmUpdate.endFilePosition()));
    }

    @Override
    public boolean equals(Object o) {
        return o instanceof RemoteWalLogSegmentMetadata that && getClass() == o.getClass()
                && section.equals(that.section) && highWatermark.equals(that.highWatermark) && copy.equals(that.copy);
    }

    @Override
    public int hashCode() {
        return Objects.hash(section, highWatermark, copy);
    }

    @Override
    public String toString() {
        return "RemoteWalLogSegmentMetadata{" + section + ", highWatermark=" + highWatermark + ", " + copy + "}";
    }
}
