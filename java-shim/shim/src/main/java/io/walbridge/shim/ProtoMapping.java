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

/**
 * Converts between KIP-1176's metadata classes and the daemon's protobuf messages.
 *
 * <p>The two sides use different terms. One upload request is a <em>copy</em>, and the KIP calls its content a <em>combined
 * segment</em>. One partition's batches in it are a <em>segment</em> to the KIP. The daemon calls them a <em>section</em>, and
 * their description an <em>entry</em>.
 *
 * <p>The daemon returns the location of a copy in the response's field {@code extent}, and the caller keeps it as the KIP's
 * opaque <em>custom metadata</em>. For the backup, that field has an <em>extent</em>, the location of a frame. For the relay,
 * it has an encoded RelayObject instead, which includes the encryption key.
 */
public final class ProtoMapping {

    /** The maximum size of an extent of the backup; see docs/reference/format.md. */
    private static final int MAX_EXTENT_BYTES = 64;

    /**
     * Starts the custom metadata of a copy for the relay, and is followed by a RelayObject. The custom metadata of the backup
     * is an extent, which starts with its version instead. That version is never 0.
     */
    private static final ByteString RELAY_PREFIX = ByteString.copyFrom(new byte[] {0});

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
        segment.segmentLeaderEpochs().forEach((epoch, startOffset) ->
                entry.addLineage(EpochStart.newBuilder().setEpoch(epoch).setStartOffset(startOffset)));
        return entry.build();
    }

    /**
     * Describes a part of a stored segment. Both positions are relative to the segment, and inclusive.
     *
     * @throws RemoteStorageException if the metadata is not that of a completed copy
     */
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
                        .setPosition(toUint32(start, segment))
                        .setLength(toUint32(length, segment)))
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
        long entryBytes = Integer.toUnsignedLong(range.getEntry().getLength());
        long start = range.getStartPosition();
        long end = Math.min(range.getEndPosition(), entryBytes - 1);
        if (start < 0 || end < start) {
            throw new IllegalArgumentException("invalid range " + start + " to " + range.getEndPosition()
                    + " in an entry of " + entryBytes + " bytes");
        }
        return Math.toIntExact(end - start + 1);
    }

    static Durability durability(RemoteWalCombinedLogSegmentMetadata combined) {
        return switch (combined.durability()) {
            case BACKUP -> Durability.DURABILITY_BACKUP;
            case RELAY -> Durability.DURABILITY_RELAY;
        };
    }

    /** Validates and converts the response to a copy. The extent becomes the custom metadata. */
    static RemoteWalCombinedLogSegmentMetadataUpdate update(RemoteWalCombinedLogSegmentMetadata copied,
            List<Entry> entries, CopyLogSegmentDataResponse response, long eventTimestampMs) throws RemoteStorageException {
        validate(copied, entries, response);
        List<RemoteLogSegmentMetadataEntry> locations = new ArrayList<>(entries.size());
        for (int i = 0; i < entries.size(); i++) {
            RemoteLogSegmentId id = copied.remoteLogSegmentMetadataEntries().get(i).remoteLogSegmentId();
            EntryLocation location = response.getEntries(i);
            long start = Integer.toUnsignedLong(location.getPosition());
            long inclusiveEnd = start + location.getLength() - 1;
            locations.add(new RemoteLogSegmentMetadataEntry(id, start, inclusiveEnd));
        }
        ByteString custom = isForRelay(copied) ? RELAY_PREFIX.concat(response.getExtent()) : response.getExtent();
        return new RemoteWalCombinedLogSegmentMetadataUpdate(copied.combinedSegmentId(), locations,
                Optional.of(new CustomMetadata(custom.toByteArray())),
                RemoteLogSegmentState.COPY_SEGMENT_FINISHED, copied.brokerId(), eventTimestampMs);
    }

    /** Checks that a response has the id of the request, a valid extent, and the length of each of its sections. */
    private static void validate(RemoteWalCombinedLogSegmentMetadata copied, List<Entry> entries,
            CopyLogSegmentDataResponse response) throws RemoteStorageException {
        String operation = "copy of " + copied.combinedSegmentId();
        boolean isForRelay = isForRelay(copied);
        int extentBytes = response.getExtent().size();
        boolean hasValidExtent = extentBytes > 0 && (isForRelay || extentBytes <= MAX_EXTENT_BYTES);
        boolean hasSameId = response.getCombinedSegmentId().equals(bytes(copied.combinedSegmentId()));
        if (!hasSameId || response.getEntriesCount() != entries.size() || !hasValidExtent) {
            throw new RemoteStorageException(operation + ": the response does not match the request: it has "
                    + response.getEntriesCount() + " entries and an extent of " + extentBytes + " bytes");
        }
        for (int i = 0; i < entries.size(); i++) {
            int storedBytes = response.getEntries(i).getLength();
            int sentBytes = entries.get(i).getLength();
            // The relay's encryption lengthens each section.
            int addedBytes = storedBytes - sentBytes;
            boolean hasValidLength = isForRelay ? addedBytes >= 0 : addedBytes == 0;
            if (!hasValidLength) {
                throw new RemoteStorageException(operation + ": the daemon stored " + Integer.toUnsignedLong(storedBytes)
                        + " bytes of section " + i + ", not " + sentBytes);
            }
        }
    }

    private static boolean isForRelay(RemoteWalCombinedLogSegmentMetadata combined) {
        return durability(combined) == Durability.DURABILITY_RELAY;
    }

    /** Whether the segment was copied for the relay. */
    static boolean isRelayed(RemoteWalLogSegmentMetadata segment) {
        if (segment.customMetadata().isEmpty()) {
            return false;
        }
        byte[] custom = segment.customMetadata().get().value();
        return custom != null && custom.length > 0 && custom[0] == RELAY_PREFIX.byteAt(0);
    }

    /** Builds the request for segments that are all {@link #isRelayed}. It lists each object once, for all of its segments. */
    static FetchLogSegmentsRequest fetchRequest(List<RemoteWalLogSegmentMetadata> segments)
            throws RemoteStorageException {
        FetchLogSegmentsRequest.Builder request = FetchLogSegmentsRequest.newBuilder();
        Map<CustomMetadata, Integer> objectIndexes = new HashMap<>();
        for (RemoteWalLogSegmentMetadata segment : segments) {
            if (!isRelayed(segment)) {
                throw new RemoteStorageException("segment " + segment.remoteLogSegmentId() + " is not a copy that a daemon has made for "
                        + "the relay; configure the same storage manager on all brokers");
            }
            CustomMetadata custom = segment.customMetadata().orElseThrow();
            Integer objectIndex = objectIndexes.get(custom);
            if (objectIndex == null) {
                objectIndex = request.getObjectsCount();
                objectIndexes.put(custom, objectIndex);
                request.addObjects(ByteString.copyFrom(custom.value()).substring(RELAY_PREFIX.size()));
            }
            long length = segment.endFilePosition() - segment.startFilePosition() + 1;
            request.addEntriesBuilder()
                    .setObject(objectIndex)
                    .setPosition(toUint32(segment.startFilePosition(), segment))
                    .setLength(toUint32(length, segment));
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
