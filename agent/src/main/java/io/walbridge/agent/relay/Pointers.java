// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.relay;

import com.google.protobuf.ByteString;
import io.walbridge.agent.broker.RecordBatches;
import io.walbridge.agent.relay.PartitionIndex.Run;
import io.walbridge.proto.v1.CombinedSegment;
import io.walbridge.proto.v1.FetchResponseTag;
import io.walbridge.proto.v1.Pointer;
import io.walbridge.shim.ProtoMapping;
import org.apache.kafka.common.TopicIdPartition;
import org.apache.kafka.common.Uuid;
import org.apache.kafka.common.errors.CorruptRecordException;
import org.apache.kafka.server.log.remote.storage.RemoteLogSegmentId;
import org.apache.kafka.server.log.remote.storage.RemoteLogSegmentMetadata.CustomMetadata;
import org.apache.kafka.server.log.remote.storage.RemoteWalLogSegmentMetadata;

import java.nio.ByteBuffer;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;

/**
 * Converts between KIP-1176's segment metadata and the pointers in a Fetch response. The leader adds pointers to a response with an
 * instance of this class, and the follower interprets them with the static methods.
 *
 * <p>In the KIP's terms, one upload is a <em>combined segment</em>, and each partition's batches in it are a <em>segment</em>. A
 * response lists each combined segment once, and a pointer describes one segment relative to its combined segment.
 */
final class Pointers {
    private final FetchResponseTag.Builder tag;
    /** The position of each combined segment in the tag's list, by id. */
    private final Map<Uuid, Integer> combinedSegmentIndexes = new HashMap<>();

    /** @param tag receives the pointers */
    Pointers(FetchResponseTag.Builder tag) {
        this.tag = tag;
    }

    /**
     * Adds the pointer to a run that is stored for a fetcher. The id of the run's segment must be the id of its combined segment
     * plus a small number, which is how the upload assigns ids.
     *
     * @param partitionIndex the position of the partition in the response, over all topics
     * @param fetchOffset the offset from which the follower needs the partition, which can be in the middle of the run
     */
    void add(int partitionIndex, Run run, int fetcherId, long fetchOffset) {
        RemoteWalLogSegmentMetadata segment = run.segments().get(fetcherId);
        Uuid combinedId = segment.combinedSegmentId().orElseThrow();
        int combinedIndex = combinedSegmentIndexes.computeIfAbsent(combinedId, id -> addCombinedSegment(id, segment));
        long number = segment.remoteLogSegmentId().id().getLeastSignificantBits() - combinedId.getLeastSignificantBits();
        Pointer.Builder pointer = Pointer.newBuilder()
                .setPartition(partitionIndex)
                .setCombinedSegment(combinedIndex)
                .setNumber(Math.toIntExact(number))
                .setPosition(segment.startFilePosition())
                .setLength(Math.toIntExact(storedLength(segment)))
                .setSize(run.size())
                .setLeaderEpoch(segment.leaderEpoch())
                .setBaseOffset(segment.startOffset())
                .setLastOffsetDelta(segment.endOffset() - segment.startOffset());
        if (fetchOffset > segment.startOffset()) {
            pointer.setFetchOffset(fetchOffset);
        }
        tag.addPointers(pointer);
    }

    /** Adds the combined segment that contains a segment, and returns its position in the tag's list. */
    private int addCombinedSegment(Uuid combinedId, RemoteWalLogSegmentMetadata segment) {
        CombinedSegment.Builder combined = CombinedSegment.newBuilder().setId(ProtoMapping.bytes(combinedId));
        segment.customMetadata().ifPresent(custom -> combined.setCustomMetadata(ByteString.copyFrom(custom.value())));
        tag.addCombinedSegments(combined);
        return tag.getCombinedSegmentsCount() - 1;
    }

    /** Returns the bytes that a segment occupies in its combined segment. The KIP's end position is inclusive. */
    static long storedLength(RemoteWalLogSegmentMetadata segment) {
        return segment.endFilePosition() - segment.startFilePosition() + 1;
    }

    /**
     * Returns the metadata with which the storage manager fetches each pointer of a response.
     *
     * @param partitions the partitions of the response, in order
     * @param leader the id of the broker that sent the response
     */
    static List<RemoteWalLogSegmentMetadata> toSegments(FetchResponseTag tag, List<TopicIdPartition> partitions, int leader) {
        // The segments of a combined segment share one instance of its custom metadata.
        List<Optional<CustomMetadata>> customMetadata = tag.getCombinedSegmentsList().stream()
                .map(Pointers::customMetadataOf)
                .toList();
        List<RemoteWalLogSegmentMetadata> segments = new ArrayList<>(tag.getPointersCount());
        for (Pointer pointer : tag.getPointersList()) {
            Uuid combinedId = combinedIdOf(tag, pointer);
            TopicIdPartition partition = partitions.get(pointer.getPartition());
            segments.add(toSegment(pointer, partition, leader, combinedId, customMetadata.get(pointer.getCombinedSegment())));
        }
        return segments;
    }

    private static RemoteWalLogSegmentMetadata toSegment(Pointer pointer, TopicIdPartition partition, int leader, Uuid combinedId,
            Optional<CustomMetadata> customMetadata) {
        Uuid segmentId = new Uuid(combinedId.getMostSignificantBits(), combinedId.getLeastSignificantBits() + pointer.getNumber());
        long endFilePosition = pointer.getPosition() + pointer.getLength() - 1;
        return RemoteWalLogSegmentMetadata.builder(new RemoteLogSegmentId(partition, segmentId), pointer.getBaseOffset(), lastOffsetOf(pointer))
                .leaderEpochs(pointer.getLeaderEpoch(), Map.of(pointer.getLeaderEpoch(), pointer.getBaseOffset()))
                .brokerId(leader)
                .copied(combinedId, customMetadata, pointer.getPosition(), endFilePosition)
                .build();
    }

    private static Optional<CustomMetadata> customMetadataOf(CombinedSegment combined) {
        if (!combined.hasCustomMetadata()) {
            return Optional.empty();
        }
        return Optional.of(new CustomMetadata(combined.getCustomMetadata().toByteArray()));
    }

    private static Uuid combinedIdOf(FetchResponseTag tag, Pointer pointer) {
        CombinedSegment combined = tag.getCombinedSegments(pointer.getCombinedSegment());
        return ProtoMapping.uuid(combined.getId());
    }

    private static long lastOffsetOf(Pointer pointer) {
        return pointer.getBaseOffset() + pointer.getLastOffsetDelta();
    }

    /**
     * Divides the fetched batches among the partitions of a response, and drops the batches before each partition's fetch offset.
     * Nothing is copied.
     *
     * @param batches the batches of all pointers, concatenated in the order of the pointers
     * @return the records of each partition, by its position in the response
     * @throws CorruptRecordException unless the batches have the pointers' sizes, offsets and leader epochs
     */
    static Map<Integer, ByteBuffer> splitByPartition(FetchResponseTag tag, ByteBuffer batches) {
        long expectedBytes = tag.getPointersList().stream().mapToLong(Pointer::getSize).sum();
        if (batches.remaining() != expectedBytes) {
            throw new CorruptRecordException("fetched " + batches.remaining() + " bytes instead of " + expectedBytes);
        }
        Map<Integer, ByteBuffer> recordsByPartition = new LinkedHashMap<>();
        int segmentStart = batches.position();
        for (Pointer pointer : tag.getPointersList()) {
            ByteBuffer segment = batches.slice(segmentStart, pointer.getSize());
            verify(tag, pointer, segment);
            int segmentEnd = segmentStart + pointer.getSize();

            // The pointers of a partition are adjacent, and only the first of them can begin before the fetch offset. The
            // partition's records are therefore one slice, which each further pointer extends.
            ByteBuffer earlierRecords = recordsByPartition.get(pointer.getPartition());
            int earlierBytes = earlierRecords == null ? 0 : earlierRecords.remaining();
            int droppedBytes = RecordBatches.bytesBefore(segment, pointer.getFetchOffset());
            int partitionBytes = earlierBytes + pointer.getSize() - droppedBytes;
            recordsByPartition.put(pointer.getPartition(), batches.slice(segmentEnd - partitionBytes, partitionBytes));
            segmentStart = segmentEnd;
        }
        return recordsByPartition;
    }

    /** Checks that a segment has the batches that its pointer describes. Kafka verifies their CRCs when it appends them. */
    private static void verify(FetchResponseTag tag, Pointer pointer, ByteBuffer segment) {
        List<RecordBatches.Run> runsByEpoch = RecordBatches.split(segment);
        if (runsByEpoch.size() != 1 || !matches(pointer, runsByEpoch.get(0))) {
            throw new CorruptRecordException("combined segment " + combinedIdOf(tag, pointer)
                    + " does not have the batches from offset " + pointer.getBaseOffset() + " at position " + pointer.getPosition());
        }
    }

    private static boolean matches(Pointer pointer, RecordBatches.Run batches) {
        return batches.bytes().remaining() == pointer.getSize()
                && batches.baseOffset() == pointer.getBaseOffset()
                && batches.lastOffset() == lastOffsetOf(pointer)
                && batches.leaderEpoch() == pointer.getLeaderEpoch();
    }
}
