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
 * Describes the metadata about a combined log segment in the remote storage: sections of the active log segments of
 * many topic partitions, stored as one object. Immutable.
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
    private final boolean replicated;
    private final Durability durability;
    private final List<List<Integer>> readers;

    /**
     * Creates an instance with the given metadata of a combined log segment of RF=1 partitions.
     *
     * @param combinedSegmentId               Universally unique id of the combined log segment.
     * @param remoteLogSegmentMetadataEntries Entry for each log segment, at least one.
     * @param customMetadata                  Custom metadata, as the storage returned it.
     * @param state                           State of the combined log segment.
     * @param brokerId                        Broker id from which this event is generated.
     * @param eventTimestampMs                Epoch time in milliseconds since which the combined log segment waits to
     *                                        be copied to the remote storage.
     */
    public RemoteWalCombinedLogSegmentMetadata(Uuid combinedSegmentId,
                                               List<RemoteLogSegmentMetadataEntry> remoteLogSegmentMetadataEntries,
                                               Optional<CustomMetadata> customMetadata,
                                               RemoteLogSegmentState state,
                                               int brokerId,
                                               long eventTimestampMs) {
        this(new Fields(combinedSegmentId, remoteLogSegmentMetadataEntries, customMetadata, state, brokerId,
                eventTimestampMs), false);
    }

    private RemoteWalCombinedLogSegmentMetadata(Fields fields, boolean replicated) {
        this(fields, replicated, Durability.BACKUP, List.of());
    }

    private RemoteWalCombinedLogSegmentMetadata(Fields fields, boolean replicated, Durability durability,
                                                List<List<Integer>> readers) {
        super(fields.brokerId(), fields.eventTimestampMs());
        this.fields = fields;
        this.replicated = replicated;
        this.durability = durability;
        this.readers = List.copyOf(readers);
    }

    /**
     * Creates an instance with the given metadata of a combined log segment and its state as
     * {@link RemoteLogSegmentState#COPY_SEGMENT_STARTED}.
     *
     * @param combinedSegmentId               Universally unique id of the combined log segment.
     * @param remoteLogSegmentMetadataEntries Entry for each log segment, at least one.
     * @param brokerId                        Broker id from which this event is generated.
     * @param eventTimestampMs                Epoch time in milliseconds since which the combined log segment waits to
     *                                        be copied to the remote storage.
     * @param replicated                      Whether other replicas have all of its log segments.
     */
    public RemoteWalCombinedLogSegmentMetadata(Uuid combinedSegmentId,
                                               List<RemoteLogSegmentMetadataEntry> remoteLogSegmentMetadataEntries,
                                               int brokerId,
                                               long eventTimestampMs,
                                               boolean replicated) {
        this(new Fields(combinedSegmentId, remoteLogSegmentMetadataEntries, Optional.empty(),
                RemoteLogSegmentState.COPY_SEGMENT_STARTED, brokerId, eventTimestampMs), replicated);
    }

    /** Like the other constructor, for log segments of RF=1 partitions. */
    public RemoteWalCombinedLogSegmentMetadata(Uuid combinedSegmentId,
                                               List<RemoteLogSegmentMetadataEntry> remoteLogSegmentMetadataEntries,
                                               int brokerId,
                                               long eventTimestampMs) {
        this(combinedSegmentId, remoteLogSegmentMetadataEntries, brokerId, eventTimestampMs, false);
    }

    /** @return unique id of this combined log segment. */
    public Uuid combinedSegmentId() {
        return fields.combinedSegmentId();
    }

    /** @return the entry of each log segment, in the order of the segments; unmodifiable and not empty. */
    public List<RemoteLogSegmentMetadataEntry> remoteLogSegmentMetadataEntries() {
        return fields.remoteLogSegmentMetadataEntries();
    }

    /** @return Custom metadata. */
    public Optional<CustomMetadata> customMetadata() {
        return fields.customMetadata();
    }

    /**
     * Returns the current state of this combined log segment. It can be any of the below
     * <ul>
     *     {@link RemoteLogSegmentState#COPY_SEGMENT_STARTED}
     *     {@link RemoteLogSegmentState#COPY_SEGMENT_FINISHED}
     *     {@link RemoteLogSegmentState#DELETE_SEGMENT_STARTED}
     *     {@link RemoteLogSegmentState#DELETE_SEGMENT_FINISHED}
     * </ul>
     */
    public RemoteLogSegmentState state() {
        return fields.state();
    }

    /**
     * @return whether its partitions are replicated. RF=1 data is retained longer, so a combined log segment never
     *         mixes the two. Not in the KIP.
     */
    public boolean replicated() {
        return replicated;
    }

    /** @return how the copy must be stored: {@link Durability#BACKUP}, unless {@link #forRelay} created this instance. */
    public Durability durability() {
        return durability;
    }

    /**
     * @return for each entry, the ids of the replica fetchers that will read it. The list is empty with
     *         {@link Durability#BACKUP}. Not in the KIP.
     */
    public List<List<Integer>> readers() {
        return readers;
    }

    /**
     * @return a copy of this instance with {@link Durability#RELAY} and the given {@link #readers()}.
     * @throws IllegalArgumentException unless there is one list of readers for each entry.
     */
    public RemoteWalCombinedLogSegmentMetadata forRelay(List<List<Integer>> readers) {
        int entries = remoteLogSegmentMetadataEntries().size();
        if (readers.size() != entries) {
            throw new IllegalArgumentException(readers.size() + " lists of readers for " + entries + " entries");
        }
        return new RemoteWalCombinedLogSegmentMetadata(fields, replicated, Durability.RELAY, readers);
    }

    /** A combined log segment belongs to many partitions. Returns that of the first entry. */
    @Override
    public TopicIdPartition topicIdPartition() {
        return remoteLogSegmentMetadataEntries().get(0).remoteLogSegmentId().topicIdPartition();
    }

    /**
     * Creates a new RemoteWalCombinedLogSegmentMetadata applying the given {@code rwclsmUpdate} on this instance. This
     * method will not update this instance.
     *
     * @param rwclsmUpdate update to be applied.
     * @return a new instance created by applying the given update on this instance.
     */
    public RemoteWalCombinedLogSegmentMetadata createWithUpdates(
            RemoteWalCombinedLogSegmentMetadataUpdate rwclsmUpdate) {
        if (!combinedSegmentId().equals(rwclsmUpdate.combinedSegmentId())) {
            throw new IllegalArgumentException("Given rwclsmUpdate does not have this instance's combinedSegmentId.");
        }
        return new RemoteWalCombinedLogSegmentMetadata(rwclsmUpdate.fields, replicated, durability, readers);
    }

    @Override
    public boolean equals(Object o) {
        return o instanceof RemoteWalCombinedLogSegmentMetadata that && getClass() == o.getClass()
                && fields.equals(that.fields) && replicated == that.replicated && durability == that.durability
                && readers.equals(that.readers);
    }

    @Override
    public int hashCode() {
        return Objects.hash(fields, replicated, durability, readers);
    }

    @Override
    public String toString() {
        return "RemoteWalCombinedLogSegmentMetadata{" + fields + ", replicated=" + replicated + ", durability="
                + durability + "}";
    }

    /**
     * Metadata entry for each log segment. Positions are in bytes and both inclusive, so that a segment's length is
     * {@code endFilePosition - startFilePosition + 1}; both are -1 until the segment is copied. Immutable.
     */
    public static class RemoteLogSegmentMetadataEntry {

        private final RemoteLogSegmentId remoteLogSegmentId;
        private final long startFilePosition; // start position in the file for this segment
        private final long endFilePosition;   // end position in the file for this segment

        /**
         * Creates an instance with the given place of a log segment.
         *
         * @param remoteLogSegmentId Universally unique remote log segment id.
         * @param startFilePosition  Position of the segment's first byte in the combined segment, or -1.
         * @param endFilePosition    Position of the segment's last byte in the combined segment, or -1.
         */
        public RemoteLogSegmentMetadataEntry(RemoteLogSegmentId remoteLogSegmentId,
                                             long startFilePosition,
                                             long endFilePosition) {
            this.remoteLogSegmentId = Objects.requireNonNull(remoteLogSegmentId, "remoteLogSegmentId can not be null");
            this.startFilePosition = startFilePosition;
            this.endFilePosition = endFilePosition;
        }

        /** @return unique id of this entry's log segment. */
        public RemoteLogSegmentId remoteLogSegmentId() {
            return remoteLogSegmentId;
        }

        /** @return position of the segment's first byte in the combined segment, or -1. */
        public long startFilePosition() {
            return startFilePosition;
        }

        /** @return position of the segment's last byte in the combined segment, inclusive, or -1. */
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
