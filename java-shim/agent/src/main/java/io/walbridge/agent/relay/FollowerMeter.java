// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.relay;

import io.walbridge.proto.v1.FollowerState;
import io.walbridge.proto.v1.FollowerTraffic;
import io.walbridge.proto.v1.ServedTopic;
import io.walbridge.shim.ProtoMapping;
import org.apache.kafka.common.Uuid;

import java.util.HashMap;
import java.util.Map;
import java.util.concurrent.TimeUnit;
import java.util.function.Function;

/** Counts the record bytes that one follower fetches from this broker. Thread-safe. */
final class FollowerMeter {
    private static final int MAX_ROUNDS = 32;

    private final FollowerTraffic.Builder traffic = FollowerTraffic.newBuilder();
    private final Map<Uuid, ServedTopic.Builder> topics = new HashMap<>();
    /** The last response of each fetcher, if it had pointers. Its bytes count once the fetcher has read them. */
    private final Map<Fetcher, Sent> unconfirmed = new HashMap<>();
    private long seenAt;

    private record Sent(Map<Uuid, Long> bytes, long at) {}

    /** @param state null if the follower has the relay disabled, or does not run the agent */
    synchronized void seen(FollowerState state, long now) {
        seenAt = now;
        if (state == null) {
            traffic.clearState();
        } else {
            traffic.setState(state);
        }
    }

    synchronized boolean isSeenSince(long time) {
        return seenAt - time > 0;
    }

    /** Whether the follower runs the agent with the relay enabled. */
    synchronized boolean isEnabled() {
        return traffic.hasState();
    }

    synchronized void addDirect(Uuid topicId, int bytes) {
        ServedTopic.Builder topic = topic(topicId);
        topic.setDirectBytes(topic.getDirectBytes() + bytes);
    }

    synchronized void addInline(Uuid topicId, String reason, int bytes) {
        ServedTopic.Builder topic = topic(topicId);
        topic.putInlineBytes(reason, topic.getInlineBytesOrDefault(reason, 0) + bytes);
    }

    /** @param stored the record bytes that the pointers replace, by topic id */
    synchronized void addPointers(Fetcher fetcher, Map<Uuid, Long> stored, int pointerBytes, long now) {
        traffic.setPointerBytes(traffic.getPointerBytes() + pointerBytes);
        unconfirmed.put(fetcher, new Sent(stored, now));
    }

    /** The fetcher has sent its next request. */
    synchronized void confirm(Fetcher fetcher, boolean wasRead, long now) {
        Sent sent = unconfirmed.remove(fetcher);
        if (sent != null && wasRead) {
            sent.bytes.forEach((id, bytes) -> topic(id).setStoredBytes(topic(id).getStoredBytes() + bytes));
            if (traffic.getRoundMicrosCount() < MAX_ROUNDS) {
                traffic.addRoundMicros((int) TimeUnit.NANOSECONDS.toMicros(now - sent.at));
            }
        }
    }

    private ServedTopic.Builder topic(Uuid id) {
        return topics.computeIfAbsent(id, any -> ServedTopic.newBuilder());
    }

    /** Returns the traffic since the previous call. */
    synchronized FollowerTraffic.Builder drain(Function<Uuid, String> topicNames) {
        FollowerTraffic.Builder result = traffic.build().toBuilder();
        topics.forEach((id, topic) ->
                result.addTopics(topic.setTopicId(ProtoMapping.bytes(id)).setName(topicNames.apply(id))));
        topics.clear();
        traffic.clearPointerBytes().clearRoundMicros();
        return result;
    }
}
