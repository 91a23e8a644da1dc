// SPDX-License-Identifier: Apache-2.0
package org.apache.kafka.server.log.remote.storage;

import org.apache.kafka.common.TopicIdPartition;
import org.apache.kafka.common.Uuid;
import org.apache.kafka.server.log.remote.storage.RemoteLogSegmentMetadata.CustomMetadata;

import java.util.Objects;
import java.util.Optional;

/**
 * Describes the metadata update about a section of an active log segment in the remote storage: where in which
 * combined log segment it has been stored. Immutable.
 */
public class RemoteWalLogSegmentMetadataUpdate extends RemoteLogMetadata {

    private record Fields(RemoteLogSegmentId remoteLogSegmentId, long eventTimestampMs,
                          Optional<CustomMetadata> customMetadata, RemoteLogSegmentState state, int brokerId,
                          Uuid combinedSegmentId, TopicIdPartition combinedCoordinatorTopicPartition,
                          long startFilePosition, long endFilePosition) {}

    private final Fields fields;

    /**
     * Creates an instance with the given update of a log segment.
     *
     * @param remoteLogSegmentId                Universally unique remote log segment id.
     * @param eventTimestampMs                  Epoch time in milliseconds at which the log segment is copied to the
     *                                          remote storage.
     * @param customMetadata                    Custom metadata of the combined log segment.
     * @param state                             State of the remote log segment.
     * @param brokerId                          Broker id from which this event is generated.
     * @param combinedSegmentId                 Universally unique id of the combined log segment.
     * @param combinedCoordinatorTopicPartition Partition with which the combined log segment's metadata is kept, see
     *                                          {@link RemoteWalCombinedLogSegmentMetadata#topicIdPartition()}.
     * @param startFilePosition                 Position of the segment's first byte in the combined segment.
     * @param endFilePosition                   Position of the segment's last byte in the combined segment, inclusive.
     */
    public RemoteWalLogSegmentMetadataUpdate(RemoteLogSegmentId remoteLogSegmentId,
                                             long eventTimestampMs,
                                             Optional<CustomMetadata> customMetadata,
                                             RemoteLogSegmentState state,
                                             int brokerId,
                                             Uuid combinedSegmentId,
                                             TopicIdPartition combinedCoordinatorTopicPartition,
                                             long startFilePosition,
                                             long endFilePosition) {
        super(brokerId, eventTimestampMs);
        Objects.requireNonNull(remoteLogSegmentId, "remoteLogSegmentId can not be null");
        Objects.requireNonNull(customMetadata, "customMetadata can not be null");
        Objects.requireNonNull(state, "state can not be null");
        Objects.requireNonNull(combinedSegmentId, "combinedSegmentId can not be null");
        Objects.requireNonNull(combinedCoordinatorTopicPartition, "combinedCoordinatorTopicPartition can not be null");
        fields = new Fields(remoteLogSegmentId, eventTimestampMs, customMetadata, state, brokerId, combinedSegmentId,
                combinedCoordinatorTopicPartition, startFilePosition, endFilePosition);
    }

    /** @return unique id of the log segment. */
    public RemoteLogSegmentId remoteLogSegmentId() {
        return fields.remoteLogSegmentId;
    }

    /** @return Custom metadata of the combined log segment. */
    public Optional<CustomMetadata> customMetadata() {
        return fields.customMetadata;
    }

    /** @return the state of the log segment. */
    public RemoteLogSegmentState state() {
        return fields.state;
    }

    /** @return unique id of the combined log segment. */
    public Uuid combinedSegmentId() {
        return fields.combinedSegmentId;
    }

    /** @return the partition with which the combined log segment's metadata is kept. */
    public TopicIdPartition combinedCoordinatorTopicPartition() {
        return fields.combinedCoordinatorTopicPartition;
    }

    /** @return position of the segment's first byte in the combined segment. */
    public long startFilePosition() {
        return fields.startFilePosition;
    }

    /** @return position of the segment's last byte in the combined segment, inclusive. */
    public long endFilePosition() {
        return fields.endFilePosition;
    }

    @Override
    public TopicIdPartition topicIdPartition() {
        return remoteLogSegmentId().topicIdPartition();
    }

    @Override
    public boolean equals(Object o) {
        return o instanceof RemoteWalLogSegmentMetadataUpdate that && getClass() == o.getClass()
                && fields.equals(that.fields);
    }

    @Override
    public int hashCode() {
        return fields.hashCode();
    }

    @Override
    public String toString() {
        return "RemoteWalLogSegmentMetadataUpdate{" + fields + "}";
    }
}
