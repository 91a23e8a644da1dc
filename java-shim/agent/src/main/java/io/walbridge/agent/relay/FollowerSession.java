// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.relay;

import io.walbridge.proto.v1.FollowerState;
import io.walbridge.proto.v1.FollowerTraffic;
import org.apache.kafka.common.Uuid;

import java.util.HashMap;
import java.util.Map;
import java.util.concurrent.TimeUnit;

/** The state of one follower of this broker, and the pointers that it is reading. Thread-safe. */
final class FollowerSession {
    private static final int MAX_ROUNDS = 32;

    private final FollowerTraffic.Builder report = FollowerTraffic.newBuilder();
    /** The last response of each fetcher, if it had pointers. */
    private final Map<Fetcher, Sent> unconfirmed = new HashMap<>();
    private long seenAt;

    private record Sent(Map<Uuid, Long> bytes, long at) {}

    /** @param state null if the follower has the relay disabled, or does not run the agent */
    synchronized void seen(FollowerState state, long now) {
        seenAt = now;
        if (state == null) {
            report.clearState();
        } else {
            report.setState(state);
        }
    }

    synchronized boolean isSeenSince(long time) {
        return seenAt - time > 0;
    }

    /** Whether the follower runs the agent with the relay enabled. */
    synchronized boolean isEnabled() {
        return report.hasState();
    }

    /** @param stored the record bytes that the pointers replace, by topic id */
    synchronized void sentPointers(Fetcher fetcher, Map<Uuid, Long> stored, long now) {
        unconfirmed.put(fetcher, new Sent(stored, now));
    }

    /** The fetcher has sent its next request. Returns the record bytes that it has read from a bucket, by topic id. */
    synchronized Map<Uuid, Long> confirm(Fetcher fetcher, boolean wasRead, long now) {
        Sent sent = unconfirmed.remove(fetcher);
        if (sent == null || !wasRead) {
            return Map.of();
        }
        if (report.getRoundMicrosCount() < MAX_ROUNDS) {
            report.addRoundMicros((int) TimeUnit.NANOSECONDS.toMicros(now - sent.at));
        }
        return sent.bytes;
    }

    /** Returns the state, and the round trips since the previous call. */
    synchronized FollowerTraffic.Builder drain() {
        FollowerTraffic.Builder result = report.build().toBuilder();
        report.clearRoundMicros();
        return result;
    }
}
