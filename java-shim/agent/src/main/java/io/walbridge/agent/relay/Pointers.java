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
import org.apache.kafka.server.log.remote.storage.RemoteLogSegmentState;
import org.apache.kafka.server.log.remote.storage.RemoteWalLogSegmentMetadata;

import java.nio.ByteBuffer;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;

/** Converts between the KIP's segment metadata and the pointers in a Fetch response. */
final class Pointers {
    private final FetchResponseTag.Builder tag;
    private final Map<Uuid, Integer> combinedSegments = new HashMap<>();

    /** Adds pointers to the tag. */
    Pointers(FetchResponseTag.Builder tag) {
        this.tag = tag;
    }

    /** Adds a stored run. Its segment's id must be that of the combined segment plus a number, as the upload's are. */
    void add(int partition, Run run, int fetcher, long fetchOffset) {
        RemoteWalLogSegmentMetadata segment = run.segments().get(fetcher);
        Uuid combinedId = segment.combinedSegmentId().orElseThrow();
        int combined = combinedSegments.computeIfAbsent(combinedId, id -> {
            CombinedSegment.Builder shared = CombinedSegment.newBuilder().setId(ProtoMapping.bytes(id));
            segment.customMetadata().ifPresent(custom -> shared.setCustomMetadata(ByteString.copyFrom(custom.value())));
            return tag.addCombinedSegments(shared).getCombinedSegmentsCount() - 1;
        });
        long number = segment.remoteLogSegmentId().id().getLeastSignificantBits() - combinedId.getLeastSignificantBits();
        tag.addPointers(Pointer.newBuilder().setPartition(partition).setCombinedSegment(combined)
                .setNumber(Math.toIntExact(number)).setPosition(segment.startFilePosition())
                .setLength(Math.toIntExact(segment.endFilePosition() - segment.startFilePosition() + 1))
                .setSize(run.size()).setLeaderEpoch(segment.leaderEpoch()).setBaseOffset(segment.startOffset())
                .setLastOffsetDelta(segment.endOffset() - segment.startOffset())
                .setFetchOffset(fetchOffset > segment.startOffset() ? fetchOffset : 0));
    }

    /**
     * Returns the metadata for fetching each pointer. The fields that only a restore needs are unknown.
     *
     * @param partitions those of the response, in order
     */
    static List<RemoteWalLogSegmentMetadata> segments(FetchResponseTag tag, List<TopicIdPartition> partitions,
            int leader) {
        List<Optional<CustomMetadata>> custom = tag.getCombinedSegmentsList().stream().map(combined ->
                Optional.of(combined).filter(CombinedSegment::hasCustomMetadata)
                        .map(present -> new CustomMetadata(present.getCustomMetadata().toByteArray()))).toList();
        List<RemoteWalLogSegmentMetadata> segments = new ArrayList<>(tag.getPointersCount());
        for (Pointer pointer : tag.getPointersList()) {
            Uuid combinedId = ProtoMapping.uuid(tag.getCombinedSegments(pointer.getCombinedSegment()).getId());
            Uuid id = new Uuid(combinedId.getMostSignificantBits(),
                    combinedId.getLeastSignificantBits() + pointer.getNumber());
            long base = pointer.getBaseOffset();
            segments.add(new RemoteWalLogSegmentMetadata(
                    new RemoteLogSegmentId(partitions.get(pointer.getPartition()), id), base,
                    base + pointer.getLastOffsetDelta(), -1, leader, -1, -1, pointer.getLeaderEpoch(),
                    Map.of(pointer.getLeaderEpoch(), base), -1, Uuid.ZERO_UUID, -1,
                    custom.get(pointer.getCombinedSegment()), RemoteLogSegmentState.COPY_SEGMENT_FINISHED,
                    Optional.of(combinedId), pointer.getPosition(), pointer.getPosition() + pointer.getLength() - 1));
        }
        return segments;
    }

    /**
     * Divides the fetched batches of all pointers among their partitions, and drops those before the fetch offsets.
     *
     * @throws CorruptRecordException unless the batches have the pointers' sizes, offsets and leader epochs
     */
    static Map<Integer, ByteBuffer> split(FetchResponseTag tag, ByteBuffer batches) {
        long expected = tag.getPointersList().stream().mapToLong(Pointer::getSize).sum();
        if (batches.remaining() != expected) {
            throw new CorruptRecordException("fetched " + batches.remaining() + " bytes instead of " + expected);
        }
        Map<Integer, ByteBuffer> byPartition = new LinkedHashMap<>();
        int end = batches.position();
        for (Pointer pointer : tag.getPointersList()) {
            ByteBuffer segment = batches.slice(end, pointer.getSize());
            end += pointer.getSize();
            ByteBuffer before = byPartition.get(pointer.getPartition());
            int size = (before == null ? 0 : before.remaining()) + pointer.getSize() - check(tag, pointer, segment);
            byPartition.put(pointer.getPartition(), batches.slice(end - size, size));
        }
        return byPartition;
    }

    /** Returns the bytes of the batches before the fetch offset. Kafka verifies the CRCs when it appends the others. */
    private static int check(FetchResponseTag tag, Pointer pointer, ByteBuffer segment) {
        List<RecordBatches.Run> runs = RecordBatches.split(segment);
        RecordBatches.Run run = runs.size() == 1 ? runs.get(0) : null;
        if (run == null || run.bytes().remaining() != pointer.getSize() || run.baseOffset() != pointer.getBaseOffset()
                || run.lastOffset() != pointer.getBaseOffset() + pointer.getLastOffsetDelta()
                || run.leaderEpoch() != pointer.getLeaderEpoch()) {
            throw new CorruptRecordException("combined segment "
                    + ProtoMapping.uuid(tag.getCombinedSegments(pointer.getCombinedSegment()).getId())
                    + " does not have the batches from offset " + pointer.getBaseOffset() + " at position "
                    + pointer.getPosition());
        }
        return RecordBatches.bytesBefore(segment, pointer.getFetchOffset());
    }
}
