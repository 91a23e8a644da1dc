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
                           long logStartOffset, OptionalLong highWatermark, Uuid logDirId, int segmentBytes) {}

    /** The state and location of the copy, which an update replaces. */
    private record Copy(int brokerId, long eventTimestampMs, Optional<CustomMetadata> customMetadata,
                        RemoteLogSegmentState state, Optional<Uuid> combinedSegmentId, long startFilePosition,
                        long endFilePosition) {}

    private final Section section;
    private final Copy copy;

    private RemoteWalLogSegmentMetadata(Section section, Copy copy) {
        super(copy.brokerId, copy.eventTimestampMs);
        this.section = section;
        this.copy = copy;
    }

    /**
     * Starts to describe a section.
     *
     * @param startOffset the first offset
     * @param endOffset the last offset, inclusive
     * @throws IllegalArgumentException if startOffset is negative or above endOffset
     */
    public static Builder builder(RemoteLogSegmentId remoteLogSegmentId, long startOffset, long endOffset) {
        return new Builder(remoteLogSegmentId, startOffset, endOffset);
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

    /**
     * Returns the partition's high watermark just before the batches were read, if it is known. A restore needs it to tell a lost
     * record from an unacknowledged one.
     */
    public OptionalLong highWatermark() {
        return section.highWatermark;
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

    /** Returns a copy that belongs to the combined segment. */
    public RemoteWalLogSegmentMetadata createWithUpdate(Uuid combinedSegmentId) {
        return new RemoteWalLogSegmentMetadata(section, new Copy(brokerId(), eventTimestampMs(), customMetadata(),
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

    /**
     * Builds the description of a section. Each method sets the value of the accessor with its name. Only {@link #leaderEpochs} is
     * required; the other numbers default to -1. Not thread-safe.
     */
    public static final class Builder {
        private static final int UNKNOWN = -1;

        private final RemoteLogSegmentId remoteLogSegmentId;
        private final long startOffset;
        private final long endOffset;
        private long maxTimestampMs = UNKNOWN;
        private int brokerId = UNKNOWN;
        private long brokerEpoch = UNKNOWN;
        private long eventTimestampMs = UNKNOWN;
        private long logStartOffset = UNKNOWN;
        private int segmentBytes = UNKNOWN;
        private int leaderEpoch = UNKNOWN;
        private NavigableMap<Integer, Long> segmentLeaderEpochs = Collections.emptyNavigableMap();
        private OptionalLong highWatermark = OptionalLong.empty();
        private Uuid logDirId = Uuid.ZERO_UUID;
        private Optional<CustomMetadata> customMetadata = Optional.empty();
        private RemoteLogSegmentState state = RemoteLogSegmentState.COPY_SEGMENT_STARTED;
        private Optional<Uuid> combinedSegmentId = Optional.empty();
        private long startFilePosition = UNKNOWN;
        private long endFilePosition = UNKNOWN;

        private Builder(RemoteLogSegmentId remoteLogSegmentId, long startOffset, long endOffset) {
            if (startOffset < 0 || endOffset < startOffset) {
                throw new IllegalArgumentException("invalid offsets: " + startOffset + " to " + endOffset);
            }
            this.remoteLogSegmentId = Objects.requireNonNull(remoteLogSegmentId, "remoteLogSegmentId");
            this.startOffset = startOffset;
            this.endOffset = endOffset;
        }

        /** Sets the partition's current leader epoch, and the start offset of each leader epoch up to it. */
        public Builder leaderEpochs(int leaderEpoch, Map<Integer, Long> segmentLeaderEpochs) {
            this.leaderEpoch = leaderEpoch;
            this.segmentLeaderEpochs = Collections.unmodifiableNavigableMap(new TreeMap<>(segmentLeaderEpochs));
            return this;
        }

        public Builder maxTimestampMs(long maxTimestampMs) {
            this.maxTimestampMs = maxTimestampMs;
            return this;
        }

        public Builder brokerId(int brokerId) {
            this.brokerId = brokerId;
            return this;
        }

        public Builder brokerEpoch(long brokerEpoch) {
            this.brokerEpoch = brokerEpoch;
            return this;
        }

        public Builder eventTimestampMs(long eventTimestampMs) {
            this.eventTimestampMs = eventTimestampMs;
            return this;
        }

        public Builder logStartOffset(long logStartOffset) {
            this.logStartOffset = logStartOffset;
            return this;
        }

        public Builder segmentBytes(int segmentBytes) {
            this.segmentBytes = segmentBytes;
            return this;
        }

        public Builder highWatermark(long highWatermark) {
            this.highWatermark = OptionalLong.of(highWatermark);
            return this;
        }

        public Builder logDirId(Uuid logDirId) {
            this.logDirId = Objects.requireNonNull(logDirId, "logDirId");
            return this;
        }

        /** Describes a section whose copy has finished, with its location and the positions of its first and last byte. */
        public Builder copied(Uuid combinedSegmentId, Optional<CustomMetadata> customMetadata, long startFilePosition,
                              long endFilePosition) {
            this.state = RemoteLogSegmentState.COPY_SEGMENT_FINISHED;
            this.combinedSegmentId = Optional.of(combinedSegmentId);
            this.customMetadata = Objects.requireNonNull(customMetadata, "customMetadata");
            this.startFilePosition = startFilePosition;
            this.endFilePosition = endFilePosition;
            return this;
        }

        /** @throws IllegalArgumentException if there is no leader epoch */
        public RemoteWalLogSegmentMetadata build() {
            if (segmentLeaderEpochs.isEmpty()) {
                throw new IllegalArgumentException("a section needs at least one leader epoch");
            }
            Section section = new Section(remoteLogSegmentId, startOffset, endOffset, maxTimestampMs, brokerEpoch, leaderEpoch,
                    segmentLeaderEpochs, logStartOffset, highWatermark, logDirId, segmentBytes);
            Copy copy = new Copy(brokerId, eventTimestampMs, customMetadata, state, combinedSegmentId, startFilePosition, endFilePosition);
            return new RemoteWalLogSegmentMetadata(section, copy);
        }
    }
}
