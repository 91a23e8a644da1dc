// SPDX-License-Identifier: Apache-2.0
package io.walbridge.shim;

import com.google.protobuf.ByteString;
import io.walbridge.proto.frame.v1.Entry;
import io.walbridge.proto.frame.v1.EpochStart;
import io.walbridge.proto.v1.CopyLogSegmentDataResponse;
import io.walbridge.proto.v1.Durability;
import io.walbridge.proto.v1.FetchLogSegmentRequest;
import io.walbridge.proto.v1.SectionRange;
import org.apache.kafka.common.TopicIdPartition;
import org.apache.kafka.common.Uuid;
import org.apache.kafka.server.log.remote.storage.RemoteLogSegmentId;
import org.apache.kafka.server.log.remote.storage.RemoteLogSegmentMetadata.CustomMetadata;
import org.apache.kafka.server.log.remote.storage.RemoteLogSegmentState;
import org.apache.kafka.server.log.remote.storage.RemoteStorageException;
import org.apache.kafka.server.log.remote.storage.RemoteWalCombinedLogSegmentMetadata;
import org.apache.kafka.server.log.remote.storage.RemoteWalCombinedLogSegmentMetadata.RemoteLogSegmentMetadataEntry;
import org.apache.kafka.server.log.remote.storage.RemoteWalCombinedLogSegmentMetadataUpdate;
import org.apache.kafka.server.log.remote.storage.RemoteWalLogSegmentMetadata;

import java.nio.ByteBuffer;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;

/**
 * Converts between KIP-1176's metadata classes and the daemon's protobuf messages. What the KIP calls a segment of a combined
 * segment is a <em>section</em> to the daemon, because Kafka's log has segments too.
 */
public final class ProtoMapping {

    /** Followers get a location in every Fetch response, and the backup writes it to its checkpoints. */
    private static final int MAX_LOCATION_BYTES = 1024;

    private ProtoMapping() {
    }

    /** Builds an entry without the offsets and epochs that a restore needs. */
    static Entry.Builder entry(RemoteLogSegmentId id, int length) {
        TopicIdPartition partition = id.topicIdPartition();
        return Entry.newBuilder()
                .setTopicId(bytes(partition.topicId()))
                .setTopic(partition.topic())
                .setPartition(partition.partition())
                .setSegmentId(bytes(id.id()))
                .setLength(length);
    }

    /** Builds an entry with the offsets and epochs that a restore needs. */
    static Entry entry(RemoteWalLogSegmentMetadata segment, int length) {
        Entry.Builder entry = entry(segment.remoteLogSegmentId(), length)
                .setRestorable(true)
                .setBrokerEpoch(segment.brokerEpoch())
                .setLeaderEpoch(segment.leaderEpoch())
                .setBaseOffset(segment.startOffset())
                .setLastOffset(segment.endOffset())
                .setMaxTimestampMs(segment.maxTimestampMs())
                .setLogStartOffset(segment.logStartOffset())
                .setLogDirId(bytes(segment.logDirId()))
                .setSegmentBytes(segment.segmentBytes());
        segment.highWatermark().ifPresent(entry::setHighWatermark);
        segment.segmentLeaderEpochs().forEach((epoch, startOffset) ->
                entry.addLineage(EpochStart.newBuilder().setEpoch(epoch).setStartOffset(startOffset)));
        return entry.build();
    }

    static Durability durability(RemoteWalCombinedLogSegmentMetadata combined) {
        return switch (combined.durability()) {
            case BACKUP -> Durability.DURABILITY_BACKUP;
            case RELAY -> Durability.DURABILITY_RELAY;
        };
    }

    /** Validates and converts the response to a copy. The location becomes the custom metadata. */
    static RemoteWalCombinedLogSegmentMetadataUpdate update(RemoteWalCombinedLogSegmentMetadata copied,
            List<Entry> entries, CopyLogSegmentDataResponse response, long eventTimestampMs) throws RemoteStorageException {
        validate(copied, entries, response);
        List<RemoteLogSegmentMetadataEntry> positions = new ArrayList<>(entries.size());
        for (int i = 0; i < entries.size(); i++) {
            RemoteLogSegmentId id = copied.remoteLogSegmentMetadataEntries().get(i).remoteLogSegmentId();
            SectionRange section = response.getSections(i);
            long start = Integer.toUnsignedLong(section.getPosition());
            long inclusiveEnd = start + section.getLength() - 1;
            positions.add(new RemoteLogSegmentMetadataEntry(id, start, inclusiveEnd));
        }
        return new RemoteWalCombinedLogSegmentMetadataUpdate(copied.combinedSegmentId(), positions,
                Optional.of(new CustomMetadata(response.getLocation().toByteArray())),
                RemoteLogSegmentState.COPY_SEGMENT_FINISHED, copied.brokerId(), eventTimestampMs);
    }

    /** Checks that a response has the id of the request, a location, and room for each of the request's sections. */
    private static void validate(RemoteWalCombinedLogSegmentMetadata copied, List<Entry> entries,
            CopyLogSegmentDataResponse response) throws RemoteStorageException {
        String operation = "copy of " + copied.combinedSegmentId();
        int locationBytes = response.getLocation().size();
        boolean hasLocation = locationBytes > 0 && locationBytes <= MAX_LOCATION_BYTES;
        boolean hasSameId = response.getCombinedSegmentId().equals(bytes(copied.combinedSegmentId()));
        if (!hasSameId || response.getSectionsCount() != entries.size() || !hasLocation) {
            throw new RemoteStorageException(operation + ": the response does not match the request: it has "
                    + response.getSectionsCount() + " sections and a location of " + locationBytes + " bytes");
        }
        for (int i = 0; i < entries.size(); i++) {
            int storedBytes = response.getSections(i).getLength();
            int sentBytes = entries.get(i).getLength();
            if (storedBytes < sentBytes) { // Encryption lengthens a section.
                throw new RemoteStorageException(operation + ": the daemon stored " + Integer.toUnsignedLong(storedBytes)
                        + " bytes of section " + i + ", not " + sentBytes);
            }
        }
    }

    /** Builds the request for a part of a segment. With its partition and offsets, the daemon also finds it in the archive. */
    static FetchLogSegmentRequest fetchRequest(RemoteWalLogSegmentMetadata segment, int startPosition, int endPosition)
            throws RemoteStorageException {
        FetchLogSegmentRequest.Builder request = fetchRequest(List.of(segment));
        request.getSectionsBuilder(0)
                .setTopicId(bytes(segment.topicIdPartition().topicId()))
                .setPartition(segment.topicIdPartition().partition())
                .setBaseOffset(segment.startOffset())
                .setLastOffset(segment.endOffset());
        return request.setStartPosition(startPosition).setEndPosition(endPosition).build();
    }

    /**
     * Builds the request for whole segments. It lists each location once, for all of its segments.
     *
     * @throws RemoteStorageException if some metadata is not that of a completed copy
     */
    static FetchLogSegmentRequest.Builder fetchRequest(List<RemoteWalLogSegmentMetadata> segments) throws RemoteStorageException {
        FetchLogSegmentRequest.Builder request = FetchLogSegmentRequest.newBuilder();
        Map<CustomMetadata, Integer> locationIndexes = new HashMap<>();
        for (RemoteWalLogSegmentMetadata segment : segments) {
            long start = segment.startFilePosition();
            long length = segment.endFilePosition() - start + 1;
            if (segment.customMetadata().isEmpty() || start < 0 || length <= 0) {
                throw new RemoteStorageException("fetch of " + segment.remoteLogSegmentId() + ": it has not been copied");
            }
            CustomMetadata location = segment.customMetadata().get();
            if (!locationIndexes.containsKey(location)) {
                locationIndexes.put(location, request.getLocationsCount());
                request.addLocations(ByteString.copyFrom(location.value()));
            }
            request.addSectionsBuilder()
                    .setLocationIndex(locationIndexes.get(location))
                    .setPosition(toUint32(start, segment))
                    .setLength(toUint32(length, segment));
        }
        return request;
    }

    /** Encodes an id as 16 big-endian bytes. */
    public static ByteString bytes(Uuid id) {
        return ByteString.copyFrom(ByteBuffer.allocate(2 * Long.BYTES)
                .putLong(id.getMostSignificantBits())
                .putLong(id.getLeastSignificantBits())
                .flip());
    }

    /** Decodes an id. Returns Uuid.ZERO_UUID unless there are exactly 16 bytes. */
    public static Uuid uuid(ByteString bytes) {
        if (bytes.size() != 2 * Long.BYTES) {
            return Uuid.ZERO_UUID;
        }
        ByteBuffer buffer = bytes.asReadOnlyByteBuffer();
        return new Uuid(buffer.getLong(), buffer.getLong());
    }

    /** Converts a position or a length to a protobuf uint32, which Java represents as an int. */
    private static int toUint32(long value, RemoteWalLogSegmentMetadata segment) throws RemoteStorageException {
        if (value > 0xffff_ffffL) {
            throw new RemoteStorageException("fetch of " + segment.remoteLogSegmentId()
                    + ": position or length exceeds the frame size limit: " + value + " bytes");
        }
        return (int) value;
    }
}
