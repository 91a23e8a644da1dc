// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.relay;

import io.walbridge.agent.ledger.Key;
import io.walbridge.agent.ledger.Replicated;
import io.walbridge.proto.v1.FollowerTraffic;
import io.walbridge.proto.v1.ReplicationPath;
import io.walbridge.proto.v1.ServedTopic;
import io.walbridge.shim.ProtoMapping;
import org.apache.kafka.common.Uuid;

import java.util.HashMap;
import java.util.Map;
import java.util.function.Function;

/** What one follower has fetched since the previous report to the daemon. It is built from the ledger's changes. Not thread-safe. */
final class ServedTraffic {
    private final Map<Uuid, ServedTopic.Builder> topics = new HashMap<>();
    /** The size of the pointers that were sent in place of records. */
    private long pointerBytes;

    /** Groups the ledger's changes by the follower's broker id. */
    static Map<Integer, ServedTraffic> byFollower(Map<Key.Follower, Replicated> changes) {
        Map<Integer, ServedTraffic> followers = new HashMap<>();
        changes.forEach((key, change) -> {
            ServedTraffic traffic = followers.computeIfAbsent(key.id(), id -> new ServedTraffic());
            traffic.add(key, change);
        });
        return followers;
    }

    private void add(Key.Follower key, Replicated change) {
        if (key.path() == ReplicationPath.REPLICATION_PATH_STORE) {
            pointerBytes += change.protocolBytes();
        }
        if (change.bytes() == 0 && change.confirmedBytes() == 0) {
            return;
        }
        ServedTopic.Builder topic = topics.computeIfAbsent(key.topicId(), id -> ServedTopic.newBuilder());
        switch (key.path()) {
            case REPLICATION_PATH_STORE -> topic.setStoredBytes(change.confirmedBytes());
            case REPLICATION_PATH_INLINE -> topic.putInlineBytes(key.reason(), change.bytes());
            default -> topic.setDirectBytes(change.bytes());
        }
    }

    void addTo(FollowerTraffic.Builder report, Function<Uuid, String> topicNames) {
        report.setPointerBytes(pointerBytes);
        topics.forEach((topicId, topic) -> {
            topic.setTopicId(ProtoMapping.bytes(topicId));
            topic.setName(topicNames.apply(topicId));
            report.addTopics(topic);
        });
    }
}
