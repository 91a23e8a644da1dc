// SPDX-License-Identifier: Apache-2.0
package io.walbridge.verify;

import io.grpc.Channel;
import io.walbridge.proto.frame.v1.Entry;
import io.walbridge.proto.frame.v1.EpochStart;
import io.walbridge.proto.v1.AdminServiceGrpc;
import io.walbridge.proto.v1.ListFramesRequest;
import io.walbridge.proto.v1.ListFramesResponse;
import io.walbridge.shim.ProtoMapping;
import org.apache.kafka.common.TopicIdPartition;
import org.apache.kafka.common.Uuid;
import org.apache.kafka.server.log.remote.storage.RemoteLogSegmentId;
import org.apache.kafka.server.log.remote.storage.RemoteLogSegmentMetadata.CustomMetadata;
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
        var request = ListFramesRequest.newBuilder().setBrokerId(brokerId).build();
        AdminServiceGrpc.newBlockingStub(daemon).withDeadlineAfter(timeout).listFrames(request).forEachRemaining(listing::add);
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

    private void add(ListFramesResponse frame) {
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

    private static RemoteWalLogSegmentMetadata metadata(ListFramesResponse frame, Entry entry) {
        TopicIdPartition partition = new TopicIdPartition(ProtoMapping.uuid(entry.getTopicId()),
                entry.getPartition(), entry.getTopic());
        long position = Integer.toUnsignedLong(entry.getPosition());
        return RemoteWalLogSegmentMetadata.builder(new RemoteLogSegmentId(partition, ProtoMapping.uuid(entry.getSegmentId())), entry.getBaseOffset(), entry.getLastOffset())
                .leaderEpochs(entry.getLeaderEpoch(), entry.getLineageList().stream().collect(Collectors.toMap(EpochStart::getEpoch, EpochStart::getStartOffset)))
                .maxTimestampMs(entry.getMaxTimestampMs())
                .brokerId(frame.getIndex().getBrokerId())
                .brokerEpoch(entry.getBrokerEpoch())
                .eventTimestampMs(0)
                .logStartOffset(entry.getLogStartOffset())
                .logDirId(ProtoMapping.uuid(entry.getLogDirId()))
                .segmentBytes(entry.getSegmentBytes())
                .copied(Uuid.ZERO_UUID, Optional.of(new CustomMetadata(frame.getLocation().toByteArray())), position, position + Integer.toUnsignedLong(entry.getLength()) - 1)
                .build();
    }
}
