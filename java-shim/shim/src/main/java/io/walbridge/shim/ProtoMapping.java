// SPDX-License-Identifier: Apache-2.0
package io.walbridge.shim;

import com.google.protobuf.ByteString;
import io.walbridge.proto.frame.v1.Entry;
import io.walbridge.proto.frame.v1.EpochStart;
import io.walbridge.proto.v1.CopyLogSegmentDataResponse;
import io.walbridge.proto.v1.Durability;
import io.walbridge.proto.v1.EntryLocation;
import io.walbridge.proto.v1.EntryRange;
import io.walbridge.proto.v1.FetchLogSegmentsRequest;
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

/** Converts between the KIP's metadata classes and protobuf messages. */
public final class ProtoMapping {

    /** The maximum extent size in bytes; see docs/reference/format.md. */
    private static final int MAX_EXTENT = 64;

    /** Precedes a RelayObject in custom metadata. An extent starts with its version instead, which is positive. */
    private static final ByteString RELAYED = ByteString.copyFrom(new byte[] {0});

    private ProtoMapping() {
    }

    /** Builds an entry without restore metadata. */
    static Entry.Builder entry(RemoteLogSegmentId id, int length) {
        TopicIdPartition partition = id.topicIdPartition();
        return Entry.newBuilder()
                .setTopicId(bytes(partition.topicId()))
                .setTopic(partition.topic())
                .setPartition(partition.partition())
                .setSegmentId(bytes(id.id()))
                .setLength(length);
    }

    /** Builds a restorable entry. */
    static Entry entry(RemoteWalLogSegmentMetadata segment, int length, boolean replicated) {
        Entry.Builder entry = entry(segment.remoteLogSegmentId(), length)
                .setRestorable(true)
                .setReplicated(replicated)
                .setBrokerEpoch(segment.brokerEpoch())
                .setLeaderEpoch(segment.leaderEpoch())
                .setBaseOffset(segment.startOffset())
                .setLastOffset(segment.endOffset())
                .setMaxTimestampMs(segment.maxTimestampMs())
                .setLogStartOffset(segment.logStartOffset())
                .setLogDirId(bytes(segment.logDirId()))
                .setSegmentBytes(segment.segmentBytes());
        segment.segmentLeaderEpochs().forEach((epoch, startOffset) ->
                entry.addLineage(EpochStart.newBuilder().setEpoch(epoch).setStartOffset(startOffset)));
        return entry.build();
    }

    static EntryRange range(RemoteWalLogSegmentMetadata segment, int startPosition, int endPosition)
            throws RemoteStorageException {
        TopicIdPartition partition = segment.topicIdPartition();
        long start = segment.startFilePosition();
        long length = segment.endFilePosition() - start + 1;
        if (segment.customMetadata().isEmpty() || start < 0 || length <= 0) {
            throw new RemoteStorageException("fetch of " + segment.remoteLogSegmentId() + ": it has not been copied");
        }
        return EntryRange.newBuilder()
                .setEntry(EntryLocation.newBuilder()
                        .setPosition(unsigned(start, segment))
                        .setLength(unsigned(length, segment)))
                .setTopicId(bytes(partition.topicId()))
                .setPartition(partition.partition())
                .setStartPosition(startPosition)
                .setEndPosition(endPosition)
                .setBaseOffset(segment.startOffset())
                .setLastOffset(segment.endOffset())
                .build();
    }

    /**
     * Returns the length of a range. Its end is inclusive and is clamped to the entry.
     *
     * @throws IllegalArgumentException if the range is negative, inverted or starts beyond the entry
     */
    static int length(EntryRange range) {
        long entry = Integer.toUnsignedLong(range.getEntry().getLength());
        long start = range.getStartPosition();
        long end = Math.min(range.getEndPosition(), entry - 1);
        if (start < 0 || end < start) {
            throw new IllegalArgumentException("invalid range " + start + " to " + range.getEndPosition()
                    + " in an entry of " + entry + " bytes");
        }
        return Math.toIntExact(end - start + 1);
    }

    static Durability durability(RemoteWalCombinedLogSegmentMetadata combined) {
        return switch (combined.durability()) {
            case BACKUP -> Durability.DURABILITY_BACKUP;
            case RELAY -> Durability.DURABILITY_RELAY;
        };
    }

    /** Validates and converts a response. The extent becomes the custom metadata. */
    static RemoteWalCombinedLogSegmentMetadataUpdate update(RemoteWalCombinedLogSegmentMetadata copied,
                                                            List<Entry> entries, CopyLogSegmentDataResponse response,
                                                            long eventTimestampMs) throws RemoteStorageException {
        String operation = "copy of " + copied.combinedSegmentId();
        int extent = response.getExtent().size();
        boolean isRelayed = durability(copied) == Durability.DURABILITY_RELAY;
        if (!response.getCombinedSegmentId().equals(bytes(copied.combinedSegmentId()))
                || response.getEntriesCount() != entries.size() || extent == 0
                || extent > MAX_EXTENT && !isRelayed) {
            throw new RemoteStorageException(operation + ": the response does not match the request: it has "
                    + response.getEntriesCount()
                    + " entries and an extent of " + extent + " bytes");
        }
        List<RemoteLogSegmentMetadataEntry> locations = new ArrayList<>(entries.size());
        for (int i = 0; i < entries.size(); i++) {
            EntryLocation location = response.getEntries(i);
            int overhead = location.getLength() - entries.get(i).getLength(); // Of encryption.
            if (isRelayed ? overhead < 0 : overhead != 0) {
                throw new RemoteStorageException(operation + ": the daemon stored "
                        + Integer.toUnsignedLong(location.getLength()) + " bytes of section " + i + ", not "
                        + entries.get(i).getLength());
            }
            long start = Integer.toUnsignedLong(location.getPosition());
            locations.add(new RemoteLogSegmentMetadataEntry(
                    copied.remoteLogSegmentMetadataEntries().get(i).remoteLogSegmentId(),
                    start, start + location.getLength() - 1));
        }
        ByteString custom = isRelayed ? RELAYED.concat(response.getExtent()) : response.getExtent();
        return new RemoteWalCombinedLogSegmentMetadataUpdate(copied.combinedSegmentId(), locations,
                Optional.of(new CustomMetadata(custom.toByteArray())),
                RemoteLogSegmentState.COPY_SEGMENT_FINISHED, copied.brokerId(), eventTimestampMs);
    }

    /** Whether the segment was copied for the relay. */
    static boolean isRelayed(RemoteWalLogSegmentMetadata segment) {
        return segment.customMetadata().map(CustomMetadata::value)
                .filter(custom -> custom.length > 0 && custom[0] == RELAYED.byteAt(0)).isPresent();
    }

    /** Builds the request for segments that are all {@link #isRelayed}. */
    static FetchLogSegmentsRequest fetchRequest(List<RemoteWalLogSegmentMetadata> segments)
            throws RemoteStorageException {
        FetchLogSegmentsRequest.Builder request = FetchLogSegmentsRequest.newBuilder();
        Map<CustomMetadata, Integer> objects = new HashMap<>();
        for (RemoteWalLogSegmentMetadata segment : segments) {
            int object = objects.computeIfAbsent(segment.customMetadata().orElseThrow(), custom -> request
                    .addObjects(ByteString.copyFrom(custom.value()).substring(RELAYED.size())).getObjectsCount() - 1);
            request.addEntriesBuilder().setObject(object).setPosition(unsigned(segment.startFilePosition(), segment))
                    .setLength(unsigned(segment.endFilePosition() - segment.startFilePosition() + 1, segment));
        }
        return request.build();
    }

    /** Encodes an id as 16 big-endian bytes. */
    public static ByteString bytes(Uuid id) {
        return ByteString.copyFrom(ByteBuffer.allocate(2 * Long.BYTES)
                .putLong(id.getMostSignificantBits())
                .putLong(id.getLeastSignificantBits())
                .flip());
    }

    /** The id in {@code bytes}, or Uuid.ZERO_UUID if there is none. */
    public static Uuid uuid(ByteString bytes) {
        if (bytes.size() != 2 * Long.BYTES) {
            return Uuid.ZERO_UUID;
        }
        ByteBuffer buffer = bytes.asReadOnlyByteBuffer();
        return new Uuid(buffer.getLong(), buffer.getLong());
    }

    private static int unsigned(long value, RemoteWalLogSegmentMetadata segment) throws RemoteStorageException {
        if (value > 0xffff_ffffL) {
            throw new RemoteStorageException("fetch of " + segment.remoteLogSegmentId()
                    + ": position or length exceeds the frame size limit: " + value
                    + " bytes");
        }
        return (int) value;
    }
}
