// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.upload;

import io.walbridge.agent.broker.Broker;
import io.walbridge.agent.broker.LeaderPartition;
import io.walbridge.proto.frame.v1.Pin;
import io.walbridge.proto.v1.RetentionPins;
import io.walbridge.shim.ProtoMapping;
import org.apache.kafka.common.TopicIdPartition;
import org.apache.kafka.common.Uuid;

import java.time.Duration;
import java.util.HashMap;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;

/**
 * Tells GC which RF=1 records are still needed. It covers every partition that this broker leads, because any of them
 * may have been uploaded with RF=1 earlier, or by another broker. Thread-safe.
 */
final class PinReporter {
    /** How long a topic must be missing from the cluster's metadata to count as deleted. */
    static final Duration DELETION_GRACE = Duration.ofMinutes(10);
    /** How long a deletion is reported. The daemon stores it within a minute. */
    private static final Duration DELETION_TTL = Duration.ofDays(1);

    /** When each topic was first found missing, or null while it exists. */
    private final Map<Uuid, Long> missingSince = new LinkedHashMap<>();
    /** The highest first required offset at a report since the log was last uploaded from its start. */
    private final Map<TopicIdPartition, Long> released = new HashMap<>();

    /** Returns empty while the broker is fenced, because its metadata may be stale. */
    synchronized Optional<RetentionPins> report(Broker broker, long nowNanos) {
        List<Integer> live = broker.liveBrokers();
        if (!broker.hasStarted() || !live.contains(broker.id())) {
            return Optional.empty();
        }
        RetentionPins.Builder pins = RetentionPins.newBuilder().addAllLiveBrokers(live);
        for (LeaderPartition leader : broker.leaderPartitions()) {
            if (leader.needsRecovery()) {
                continue;
            }
            // A recovery cannot read tiered storage, so the WAL keeps what was acknowledged before it was enabled.
            boolean durable = leader.requiresDurableAcks();
            long firstRequired = leader.firstRequiredOffset();
            Pin pin = Pin.newBuilder().setTopicId(ProtoMapping.bytes(leader.id().topicId()))
                    .setPartition(leader.id().partition()).setLeaderEpoch(leader.leaderEpoch())
                    .setLogStartOffset(leader.logStartOffset())
                    .setFirstRequiredOffset(durable ? leader.logStartOffset() : firstRequired)
                    .setHighWatermark(durable ? leader.highWatermark() : 0).build();
            if (leader.isStillLeader()) {
                pins.addPartitions(pin);
                released.merge(leader.id(), firstRequired, Math::max);
            }
        }
        Set<Uuid> topics = broker.topicIds();
        missingSince.replaceAll((topic, since) -> since == null ? nowNanos : since);
        topics.forEach(topic -> missingSince.put(topic, null));
        missingSince.values().removeIf(since -> since != null && nowNanos - since > DELETION_TTL.toNanos());
        missingSince.forEach((topic, since) -> {
            if (since != null && nowNanos - since >= DELETION_GRACE.toNanos()) {
                pins.addDeletedTopicIds(ProtoMapping.bytes(topic));
            }
        });
        released.keySet().removeIf(id -> !missingSince.containsKey(id.topicId()));
        return Optional.of(pins.build());
    }

    /** Whether the log depends on released offsets again, because tiered storage was disabled. */
    synchronized boolean needsReupload(LeaderPartition leader) {
        return leader.firstRequiredOffset() < released.getOrDefault(leader.id(), 0L);
    }

    /** Records that the log is uploaded from its start. */
    synchronized void reuploading(LeaderPartition leader) {
        released.remove(leader.id());
    }
}
