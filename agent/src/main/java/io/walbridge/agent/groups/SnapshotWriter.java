// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.groups;

import com.google.protobuf.ByteString;
import io.walbridge.agent.groups.GroupCoordinator.Group;
import io.walbridge.agent.groups.GroupCoordinator.Offset;
import io.walbridge.agent.groups.GroupCoordinator.TopicOffsets;
import io.walbridge.proto.frame.v1.GroupSnapshotPart;
import io.walbridge.proto.frame.v1.SnapshotCoverage;
import io.walbridge.proto.frame.v1.SnapshotGroup;
import io.walbridge.proto.frame.v1.SnapshotOffsets;
import io.walbridge.proto.v1.StoreGroupsRequest;
import io.walbridge.shim.ProtoMapping;

import java.security.MessageDigest;
import java.security.NoSuchAlgorithmException;
import java.util.List;
import java.util.function.Consumer;

/** Encodes one snapshot, and stores each part as soon as it is full. It holds at most one part. */
final class SnapshotWriter {
    /** Leaves room for the request's other fields within the daemon's limit on a message. */
    static final int PART_BYTES = (4 << 20) - 1024;
    /** The size at which a group continues in another element, so that a group may be larger than a part. */
    private static final int ELEMENT_BYTES = 256 << 10;
    /** An upper bound for the encoding of an offset, apart from its metadata, if it is its topic's only one. */
    private static final int OFFSET_BYTES = 64;
    /** The most bytes that UTF-8 needs for a Java char. */
    private static final int CHAR_BYTES = 3;

    private final Consumer<StoreGroupsRequest> store;
    private final long startedAtMs;
    private final MessageDigest digest = newDigest();
    /** The concatenation of encoded messages is the encoding of one message with all their fields. */
    private ByteString part = ByteString.EMPTY;
    private int storedParts;

    /** @param store waits until a part is stored, and otherwise throws */
    SnapshotWriter(Consumer<StoreGroupsRequest> store, long startedAtMs) {
        this.store = store;
        this.startedAtMs = startedAtMs;
    }

    /** Adds a group, unless it has no offsets. */
    void add(Group group, int coordinatorPartition, List<TopicOffsets> topics) {
        SnapshotGroup.Builder element =
                SnapshotGroup.newBuilder().setName(group.name()).setCoordinatorPartition(coordinatorPartition).setShare(group.isShare());
        int bytes = 0;
        for (TopicOffsets topic : topics) {
            SnapshotOffsets.Builder offsets = null;
            for (Offset offset : topic.offsets()) {
                if (bytes >= ELEMENT_BYTES) {
                    addElement(element);
                    bytes = 0;
                    offsets = null;
                }
                if (offsets == null) {
                    offsets = element.addTopicsBuilder().setTopicId(ProtoMapping.bytes(topic.topicId()));
                }
                // A client can commit any negative number.
                offsets.addPartitions(offset.partition()).addOffsets(Math.max(offset.offset(), -1))
                        .addLeaderEpochs(offset.leaderEpoch()).addMetadata(offset.metadata());
                bytes += OFFSET_BYTES + CHAR_BYTES * offset.metadata().length();
            }
        }
        if (bytes > 0) {
            addElement(element);
        }
    }

    /** Encodes an element, and then removes its topics. */
    private void addElement(SnapshotGroup.Builder element) {
        ByteString encoded = GroupSnapshotPart.newBuilder().addGroups(element).build().toByteString();
        element.clearTopics();
        digest.update(encoded.asReadOnlyByteBuffer());
        append(encoded);
    }

    /** Returns a hash of the groups and a coverage. Call it once, after the last group. */
    ByteString hash(SnapshotCoverage coverage) {
        return ByteString.copyFrom(digest.digest(coverage.toByteArray()));
    }

    /** Whether a part has been stored, which is useless without the others. */
    boolean hasStoredPart() {
        return storedParts > 0;
    }

    /** Stores the last part. */
    void finish(SnapshotCoverage coverage, long endedAtMs) {
        append(GroupSnapshotPart.newBuilder().setCoverage(coverage.toBuilder().setEndedAtMs(endedAtMs)).build().toByteString());
        storePart();
    }

    private void append(ByteString encoded) {
        if (part.size() + encoded.size() > PART_BYTES) {
            storePart();
        }
        part = part.concat(encoded);
    }

    private void storePart() {
        store.accept(StoreGroupsRequest.newBuilder().setStartedAtMs(startedAtMs).setPart(storedParts).setContent(part).build());
        storedParts++;
        part = ByteString.EMPTY;
    }

    private static MessageDigest newDigest() {
        try {
            return MessageDigest.getInstance("SHA-256");
        } catch (NoSuchAlgorithmException e) {
            throw new IllegalStateException("Every JDK has SHA-256", e);
        }
    }
}
