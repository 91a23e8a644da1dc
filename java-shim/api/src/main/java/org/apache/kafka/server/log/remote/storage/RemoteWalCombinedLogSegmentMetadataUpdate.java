// SPDX-License-Identifier: Apache-2.0
package org.apache.kafka.server.log.remote.storage;

import org.apache.kafka.common.TopicIdPartition;
import org.apache.kafka.common.Uuid;
import org.apache.kafka.server.log.remote.storage.RemoteLogSegmentMetadata.CustomMetadata;
import org.apache.kafka.server.log.remote.storage.RemoteWalCombinedLogSegmentMetadata.RemoteLogSegmentMetadataEntry;

import java.util.List;
import java.util.Objects;
import java.util.Optional;

/**
 * Describes the metadata update about a combined log segment in the remote storage. It captures the start and end
 * file position for each log segment in the combined log segment and is constructed when
 * {@link RemoteWalStorageManager#copyLogSegmentData} is called. Immutable.
 */
public class RemoteWalCombinedLogSegmentMetadataUpdate extends RemoteLogMetadata {

    /** The fields that this class shares with {@link RemoteWalCombinedLogSegmentMetadata}. */
    record Fields(Uuid combinedSegmentId, List<RemoteLogSegmentMetadataEntry> remoteLogSegmentMetadataEntries,
                  Optional<CustomMetadata> customMetadata, RemoteLogSegmentState state, int brokerId,
                  long eventTimestampMs) {
        Fields {
            Objects.requireNonNull(combinedSegmentId, "combinedSegmentId can not be null");
            remoteLogSegmentMetadataEntries = List.copyOf(remoteLogSegmentMetadataEntries);
            if (remoteLogSegmentMetadataEntries.isEmpty()) {
                throw new IllegalArgumentException("remoteLogSegmentMetadataEntries can not be empty");
            }
            Objects.requireNonNull(customMetadata, "customMetadata can not be null");
            Objects.requireNonNull(state, "state can not be null");
        }
    }

    final Fields fields;

    /**
     * Creates an instance with the given update of a combined log segment.
     *
     * @param combinedSegmentId               Universally unique id of the combined log segment.
     * @param remoteLogSegmentMetadataEntries Entry for each log segment, at least one.
     * @param customMetadata                  Custom metadata, as the storage returned it.
     * @param state                           State of the combined log segment.
     * @param brokerId                        Broker id from which this event is generated.
     * @param eventTimestampMs                Epoch time in milliseconds at which the combined log segment is copied to
     *                                        the remote storage.
     */
    public RemoteWalCombinedLogSegmentMetadataUpdate(
            Uuid combinedSegmentId,
            List<RemoteLogSegmentMetadataEntry> remoteLogSegmentMetadataEntries,
            Optional<CustomMetadata> customMetadata,
            RemoteLogSegmentState state,
            int brokerId,
            long eventTimestampMs) {
        super(brokerId, eventTimestampMs);
        fields = new Fields(combinedSegmentId, remoteLogSegmentMetadataEntries, customMetadata, state, brokerId,
                eventTimestampMs);
    }

    /** @return unique id of the combined log segment. */
    public Uuid combinedSegmentId() {
        return fields.combinedSegmentId;
    }

    /** @return the entry of each log segment, in the order of the segments; unmodifiable and not empty. */
    public List<RemoteLogSegmentMetadataEntry> remoteLogSegmentMetadataEntries() {
        return fields.remoteLogSegmentMetadataEntries;
    }

    /** @return Custom metadata. */
    public Optional<CustomMetadata> customMetadata() {
        return fields.customMetadata;
    }

    /** @return the state of the combined log segment. */
    public RemoteLogSegmentState state() {
        return fields.state;
    }

    /** The first entry's partition, as in {@link RemoteWalCombinedLogSegmentMetadata#topicIdPartition()}. */
    @Override
    public TopicIdPartition topicIdPartition() {
        return remoteLogSegmentMetadataEntries().get(0).remoteLogSegmentId().topicIdPartition();
    }

    @Override
    public boolean equals(Object o) {
        return o instanceof RemoteWalCombinedLogSegmentMetadataUpdate that && getClass() == o.getClass()
                && fields.equals(that.fields);
    }

    @Override
    public int hashCode() {
        return fields.hashCode();
    }

    @Override
    public String toString() {
        return "RemoteWalCombinedLogSegmentMetadataUpdate{" + fields + "}";
    }
}
