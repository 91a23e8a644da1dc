// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.relay;

import io.walbridge.proto.v1.FollowerState;
import io.walbridge.proto.v1.FollowerTraffic;
import org.apache.kafka.common.Uuid;

import java.util.HashMap;
import java.util.Map;
import java.util.concurrent.TimeUnit;

/**
 * What the leader knows about one follower: its latest state, and the pointers that it is still resolving. A fetcher's next request
 * shows whether it has read the records behind the pointers of the previous response. The time from that response to that request
 * is a <em>round</em>. Thread-safe.
 */
final class FollowerSession {
    /** One report to the daemon has the durations of at most this many rounds. */
    private static final int MAX_ROUND_SAMPLES = 32;

    /** Collects the follower's state and the rounds for the next report. */
    private final FollowerTraffic.Builder report = FollowerTraffic.newBuilder();
    /** The latest response to each fetcher, if it had pointers and the fetcher has not sent another request yet. */
    private final Map<RemoteFetcher, SentPointers> unconfirmed = new HashMap<>();
    private long fetchedAt;
    private boolean wasTagged;
    /** When the first request after the latest tagged request was served. */
    private long untaggedSince;

    /** @param bytesByTopic the record bytes that the pointers replace */
    private record SentPointers(Map<Uuid, Long> bytesByTopic, long sentAt) {}

    synchronized void recordTaggedFetch(FollowerState state, long now) {
        fetchedAt = now;
        wasTagged = true;
        report.setState(state);
    }

    /**
     * Records a request without a tag. A direct fetcher tags only some of its requests. If the follower keeps fetching
     * without a tag for the timeout, the follower has the relay disabled, or does not run the agent.
     */
    synchronized void recordUntaggedFetch(long tagTimeoutNanos, long now) {
        fetchedAt = now;
        if (wasTagged) {
            wasTagged = false;
            untaggedSince = now;
        } else if (now - untaggedSince > tagTimeoutNanos) {
            report.clearState();
        }
    }

    synchronized boolean hasFetchedSince(long time) {
        return fetchedAt - time > 0;
    }

    /** Whether the follower runs the agent with the relay enabled, according to its recent requests. */
    synchronized boolean hasRelayEnabled() {
        return report.hasState();
    }

    /**
     * Records that a response with pointers is being sent.
     *
     * @param bytesByTopic the record bytes that the pointers replace
     */
    synchronized void recordPointers(RemoteFetcher fetcher, Map<Uuid, Long> bytesByTopic, long now) {
        unconfirmed.put(fetcher, new SentPointers(bytesByTopic, now));
    }

    /** Ends a round in which the fetcher has read the records behind its pointers. Returns their bytes, by topic id. */
    synchronized Map<Uuid, Long> confirmPointers(RemoteFetcher fetcher, long now) {
        SentPointers sent = unconfirmed.remove(fetcher);
        if (sent == null) {
            return Map.of();
        }
        if (report.getRoundMicrosCount() < MAX_ROUND_SAMPLES) {
            report.addRoundMicros((int) TimeUnit.NANOSECONDS.toMicros(now - sent.sentAt));
        }
        return sent.bytesByTopic;
    }

    /** Ends a round in which the fetcher could not read the records behind its pointers. */
    synchronized void discardPointers(RemoteFetcher fetcher) {
        unconfirmed.remove(fetcher);
    }

    /** Returns a new report with the follower's state, and with the rounds since the previous call. */
    synchronized FollowerTraffic.Builder drainReport() {
        FollowerTraffic.Builder copy = report.build().toBuilder();
        report.clearRoundMicros();
        return copy;
    }
}
