// SPDX-License-Identifier: Apache-2.0
package io.walbridge.verify;

import io.grpc.Channel;
import io.walbridge.proto.frame.v1.Entry;
import io.walbridge.proto.frame.v1.EpochStart;
import io.walbridge.proto.v1.AdminServiceGrpc;
import io.walbridge.proto.v1.ListCombinedSegmentsRequest;
import io.walbridge.proto.v1.ListCombinedSegmentsResponse;
import io.walbridge.shim.ProtoMapping;
import org.apache.kafka.common.TopicIdPartition;
import org.apache.kafka.server.log.remote.storage.RemoteLogSegmentId;
import org.apache.kafka.server.log.remote.storage.RemoteLogSegmentMetadata.CustomMetadata;
import org.apache.kafka.server.log.remote.storage.RemoteLogSegmentState;
import org.apache.kafka.server.log.remote.storage.RemoteWalLogSegmentMetadata;

import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.stream.Collectors;

/** The stored entries of one broker, by partition name. */
final class Listing {
    private final Set<String> objects = new HashSet<>();
    private final Map<String, List<RemoteWalLogSegmentMetadata>> entries = new HashMap<>();

    static Listing of(Channel daemon, int brokerId, Duration timeout) {
        Listing listing = new Listing();
        var request = ListCombinedSegmentsRequest.newBuilder().setBrokerId(brokerId).build();
        AdminServiceGrpc.newBlockingStub(daemon).withDeadlineAfter(timeout).listCombinedSegments(request).forEachRemaining(listing::add);
        return listing;
    }

    int objects() {
        return objects.size();
    }

    Set<String> partitions() {
        return entries.keySet();
    }

    List<RemoteWalLogSegmentMetadata> entries(String partition) {
        return entries.getOrDefault(partition, List.of());
    }

    private void add(ListCombinedSegmentsResponse frame) {
        // Skip unreadable frames. A torn append was never acknowledged, and the comparison detects any gap.
        if (!frame.hasIndex()) {
            return;
        }
        if (frame.getIndex().getEntriesList().stream().allMatch(Entry::getRelayed)) {
            return; // The relay's frames are not part of the backup and have no segment metadata.
        }
        objects.add(frame.getObject());
        for (Entry entry : frame.getIndex().getEntriesList()) {
            entries.computeIfAbsent(entry.getTopic() + "-" + entry.getPartition(), name -> new ArrayList<>())
                    .add(metadata(frame, entry));
        }
    }

    private static RemoteWalLogSegmentMetadata metadata(ListCombinedSegmentsResponse frame, Entry entry) {
        TopicIdPartition partition = new TopicIdPartition(ProtoMapping.uuid(entry.getTopicId()),
                entry.getPartition(), entry.getTopic());
        long position = Integer.toUnsignedLong(entry.getPosition());
        return new RemoteWalLogSegmentMetadata(
                new RemoteLogSegmentId(partition, ProtoMapping.uuid(entry.getSegmentId())),
                entry.getBaseOffset(), entry.getLastOffset(), entry.getMaxTimestampMs(),
                frame.getIndex().getBrokerId(), entry.getBrokerEpoch(), 0, entry.getLeaderEpoch(),
                entry.getLineageList().stream()
                        .collect(Collectors.toMap(EpochStart::getEpoch, EpochStart::getStartOffset)),
                entry.getLogStartOffset(), ProtoMapping.uuid(entry.getLogDirId()), entry.getSegmentBytes(),
                Optional.of(new CustomMetadata(frame.getLocation().toByteArray())),
                RemoteLogSegmentState.COPY_SEGMENT_FINISHED, Optional.empty(),
                position, position + Integer.toUnsignedLong(entry.getLength()) - 1);
    }
}
