// SPDX-License-Identifier: Apache-2.0
package org.apache.kafka.server.log.remote.storage;

import org.apache.kafka.common.TopicIdPartition;
import org.apache.kafka.common.Uuid;
import org.apache.kafka.server.log.remote.storage.RemoteLogSegmentMetadata.CustomMetadata;
import org.apache.kafka.server.log.remote.storage.RemoteWalCombinedLogSegmentMetadataUpdate.Fields;

import java.util.List;
import java.util.Objects;
import java.util.Optional;

/**
 * A <em>combined segment</em> is the unit of one copy. It has sections of the active log segments of many partitions, which the
 * storage manager stores together. Immutable.
 */
public class RemoteWalCombinedLogSegmentMetadata extends RemoteLogMetadata {

    /** How a copy must be stored. Not in the KIP. */
    public enum Durability {
        /** The copy must survive the loss of a zone, and is kept until its retention expires. */
        BACKUP,
        /** Followers fetch the copy within seconds. It need not be durable, and is not needed after a minute. */
        RELAY
    }

    private final Fields fields;
    private final Durability durability;
    private final List<List<Integer>> readers;
    private final boolean isBackground;

    /**
     * Describes a combined segment in any state.
     *
     * @param remoteLogSegmentMetadataEntries one entry for each section, and at least one
     * @param customMetadata see {@link #customMetadata()}
     * @param brokerId the broker that makes the copy
     * @param eventTimestampMs when the copy began, in Unix milliseconds
     */
    public RemoteWalCombinedLogSegmentMetadata(Uuid combinedSegmentId,
                                               List<RemoteLogSegmentMetadataEntry> remoteLogSegmentMetadataEntries,
                                               Optional<CustomMetadata> customMetadata,
                                               RemoteLogSegmentState state,
                                               int brokerId,
                                               long eventTimestampMs) {
        this(new Fields(combinedSegmentId, remoteLogSegmentMetadataEntries, customMetadata, state, brokerId,
                eventTimestampMs), Durability.BACKUP, List.of(), false);
    }

    private RemoteWalCombinedLogSegmentMetadata(Fields fields, Durability durability, List<List<Integer>> readers,
                                                boolean isBackground) {
        super(fields.brokerId(), fields.eventTimestampMs());
        this.fields = fields;
        this.durability = durability;
        this.readers = List.copyOf(readers);
        this.isBackground = isBackground;
    }

    /**
     * Describes a combined segment that is about to be copied. Its state is {@link RemoteLogSegmentState#COPY_SEGMENT_STARTED}.
     *
     * @param remoteLogSegmentMetadataEntries one entry for each section, and at least one
     * @param brokerId the broker that makes the copy
     * @param eventTimestampMs when the copy began, in Unix milliseconds
     */
    public RemoteWalCombinedLogSegmentMetadata(Uuid combinedSegmentId,
                                               List<RemoteLogSegmentMetadataEntry> remoteLogSegmentMetadataEntries,
                                               int brokerId,
                                               long eventTimestampMs) {
        this(combinedSegmentId, remoteLogSegmentMetadataEntries, Optional.empty(), RemoteLogSegmentState.COPY_SEGMENT_STARTED,
                brokerId, eventTimestampMs);
    }

    /** Returns the id of the combined segment. It is unique across all brokers. */
    public Uuid combinedSegmentId() {
        return fields.combinedSegmentId();
    }

    /** Returns one entry for each section, in the order of the sections. The list is unmodifiable and not empty. */
    public List<RemoteLogSegmentMetadataEntry> remoteLogSegmentMetadataEntries() {
        return fields.remoteLogSegmentMetadataEntries();
    }

    /** Returns the storage manager's own description of where the combined segment is. It is empty before the copy. */
    public Optional<CustomMetadata> customMetadata() {
        return fields.customMetadata();
    }

    /** Returns how far the copy or the deletion has progressed. */
    public RemoteLogSegmentState state() {
        return fields.state();
    }

    /** Returns how the copy must be stored: {@link Durability#BACKUP}, unless {@link #forRelay} created this instance. */
    public Durability durability() {
        return durability;
    }

    /**
     * Returns, for each entry, the ids of the replica fetchers that will read it. The list is empty with {@link
     * Durability#BACKUP}. Not in the KIP.
     */
    public List<List<Integer>> readers() {
        return readers;
    }

    /**
     * Returns a copy of this instance with {@link Durability#RELAY} and the given {@link #readers()}.
     *
     * @throws IllegalArgumentException unless there is one list of readers for each entry
     */
    public RemoteWalCombinedLogSegmentMetadata forRelay(List<List<Integer>> readers) {
        int entries = remoteLogSegmentMetadataEntries().size();
        if (readers.size() != entries) {
            throw new IllegalArgumentException(readers.size() + " lists of readers for " + entries + " entries");
        }
        return new RemoteWalCombinedLogSegmentMetadata(fields, Durability.RELAY, readers, isBackground);
    }

    /** Whether no client waits for the copy, so that the storage manager may delay it to save requests. Not in the KIP. */
    public boolean isBackground() {
        return isBackground;
    }

    /** Returns a copy of this instance for which {@link #isBackground()} is true. */
    public RemoteWalCombinedLogSegmentMetadata inBackground() {
        return new RemoteWalCombinedLogSegmentMetadata(fields, durability, readers, true);
    }

    /** A combined log segment belongs to many partitions. Returns that of the first entry. */
    @Override
    public TopicIdPartition topicIdPartition() {
        return remoteLogSegmentMetadataEntries().get(0).remoteLogSegmentId().topicIdPartition();
    }

    /**
     * Returns a copy that has the update's entries, custom metadata, state, broker and timestamp.
     *
     * @throws IllegalArgumentException if the update is for another combined segment
     */
    public RemoteWalCombinedLogSegmentMetadata createWithUpdates(
            RemoteWalCombinedLogSegmentMetadataUpdate rwclsmUpdate) {
        if (!combinedSegmentId().equals(rwclsmUpdate.combinedSegmentId())) {
            throw new IllegalArgumentException("Given rwclsmUpdate does not have this instance's combinedSegmentId.");
        }
        return new RemoteWalCombinedLogSegmentMetadata(rwclsmUpdate.fields, durability, readers, isBackground);
    }

    @Override
    public boolean equals(Object o) {
        return o instanceof RemoteWalCombinedLogSegmentMetadata that && getClass() == o.getClass()
                && fields.equals(that.fields) && durability == that.durability
                && readers.equals(that.readers) && isBackground == that.isBackground;
    }

    @Override
    public int hashCode() {
        return Objects.hash(fields, durability, readers, isBackground);
    }

    @Override
    public String toString() {
        return "RemoteWalCombinedLogSegmentMetadata{" + fields + ", durability=" + durability + "}";
    }

    /**
     * The location of one section in its combined segment. Both positions are inclusive, so the section has {@code
     * endFilePosition - startFilePosition + 1} bytes. Immutable.
     */
    public static class RemoteLogSegmentMetadataEntry {

        private final RemoteLogSegmentId remoteLogSegmentId;
        private final long startFilePosition;
        private final long endFilePosition;

        /** Both positions are -1 for a section that has not been copied yet. */
        public RemoteLogSegmentMetadataEntry(RemoteLogSegmentId remoteLogSegmentId,
                                             long startFilePosition,
                                             long endFilePosition) {
            this.remoteLogSegmentId = Objects.requireNonNull(remoteLogSegmentId, "remoteLogSegmentId can not be null");
            this.startFilePosition = startFilePosition;
            this.endFilePosition = endFilePosition;
        }

        /** Returns the section's id, which includes its partition. */
        public RemoteLogSegmentId remoteLogSegmentId() {
            return remoteLogSegmentId;
        }

        /** Returns the position of the section's first byte in the combined segment, or -1 before the copy. */
        public long startFilePosition() {
            return startFilePosition;
        }

        /** Returns the position of the section's last byte in the combined segment, or -1 before the copy. */
        public long endFilePosition() {
            return endFilePosition;
        }

        @Override
        public boolean equals(Object o) {
            return o instanceof RemoteLogSegmentMetadataEntry that && getClass() == o.getClass()
                    && remoteLogSegmentId.equals(that.remoteLogSegmentId)
                    && startFilePosition == that.startFilePosition && endFilePosition == that.endFilePosition;
        }

        @Override
        public int hashCode() {
            return Objects.hash(remoteLogSegmentId, startFilePosition, endFilePosition);
        }

        @Override
        public String toString() {
            return "RemoteLogSegmentMetadataEntry{" +
                    "remoteLogSegmentId=" + remoteLogSegmentId +
                    ", startFilePosition=" + startFilePosition +
                    ", endFilePosition=" + endFilePosition +
                    '}';
        }
    }
}
