// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.relay;

import io.walbridge.proto.v1.FetchedTraffic;
import org.apache.kafka.common.Uuid;
import org.apache.kafka.common.message.FetchResponseData;
import org.apache.kafka.common.requests.FetchResponse;

import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import java.util.function.Function;

/** Counts the record bytes that replica fetchers receive, directly and through the daemon. Thread-safe. */
final class FetchMeter {
    private final Map<Integer, Counters> byLeader = new ConcurrentHashMap<>();

    /** Guarded by its own monitor. */
    private static final class Counters {
        long relayedBytes;
        int directResponses;
        Map<Uuid, long[]> directBytes = new HashMap<>();
    }

    /** Reads one length per partition. It allocates only for a topic's first records since {@link #drain}. */
    void record(int leader, boolean relayed, FetchResponseData response) {
        Counters counters = byLeader.computeIfAbsent(leader, any -> new Counters());
        synchronized (counters) {
            counters.directResponses += relayed ? 0 : 1;
            for (var topic : response.responses()) {
                long bytes = 0;
                for (var partition : topic.partitions()) {
                    bytes += FetchResponse.recordsSize(partition);
                }
                if (relayed) {
                    counters.relayedBytes += bytes;
                } else if (bytes > 0) {
                    counters.directBytes.computeIfAbsent(topic.topicId(), any -> new long[1])[0] += bytes;
                }
            }
        }
    }

    /**
     * Returns the traffic since the previous call.
     *
     * @param includeIdle whether to include leaders that sent only empty responses
     */
    List<FetchedTraffic> drain(Function<Uuid, String> topicNames, boolean includeIdle) {
        List<FetchedTraffic> all = new ArrayList<>();
        byLeader.forEach((leader, counters) -> {
            FetchedTraffic.Builder traffic = FetchedTraffic.newBuilder().setLeader(leader);
            Map<Uuid, long[]> direct;
            synchronized (counters) {
                traffic.setRelayedBytes(counters.relayedBytes).setDirectResponses(counters.directResponses);
                direct = counters.directBytes;
                counters.relayedBytes = 0;
                counters.directResponses = 0;
                counters.directBytes = new HashMap<>();
            }
            direct.forEach((id, bytes) -> traffic.putDirectBytes(topicNames.apply(id), bytes[0]));
            if (traffic.getRelayedBytes() > 0 || !direct.isEmpty() || includeIdle && traffic.getDirectResponses() > 0) {
                all.add(traffic.build());
            }
        });
        return all;
    }

    /** Discards the traffic since the previous {@link #drain}. */
    void reset() {
        byLeader.clear();
    }
}
