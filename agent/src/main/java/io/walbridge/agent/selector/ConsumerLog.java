// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.selector;

import io.walbridge.agent.broker.ClientText;
import io.walbridge.proto.v1.SelectorEvent;
import io.walbridge.proto.v1.SelectorReason;

import java.time.Duration;
import java.util.ArrayList;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;

/**
 * Remembers which consumers were recently sent back to a leader or could not be redirected, and why. The status shows these
 * events. Thread-safe; times are values of System.nanoTime.
 */
final class ConsumerLog {
    /** Each reason has its own limit of clients, so that a frequent reason does not evict the others. */
    static final int MAX_PER_REASON = 32;
    static final Duration RETENTION = Duration.ofMinutes(10);
    private static final double NANOS_PER_SECOND = 1e9;

    /** The latest occurrence of each reason for each client. The clients of a reason are ordered from the oldest occurrence. */
    private final Map<SelectorReason, LinkedHashMap<Client, Occurrence>> occurrences = new LinkedHashMap<>();

    /**
     * The consumers that share an event. Many consumers can have the same id, so the zone tells a misconfigured one from the others.
     *
     * @param software the name and version of the client's library
     */
    private record Client(String id, String software, String zone) {}

    private record Occurrence(String topic, long at) {}

    synchronized void record(ConsumerFetch consumer, String topic, SelectorReason reason, long now) {
        Client client = new Client(ClientText.truncate(consumer.client().id()), ClientText.truncate(consumer.client().software()),
                ClientText.truncate(consumer.zone()));
        LinkedHashMap<Client, Occurrence> clients = occurrences.computeIfAbsent(reason, absent -> new LinkedHashMap<>());
        clients.remove(client); // A put alone would keep the client's old position in the order.
        clients.put(client, new Occurrence(topic, now));
        if (clients.size() > MAX_PER_REASON) {
            Client oldest = clients.keySet().iterator().next();
            clients.remove(oldest);
        }
    }

    /** Returns the events within the retention, and forgets the older events. */
    synchronized List<SelectorEvent> recent(long now) {
        List<SelectorEvent> events = new ArrayList<>();
        occurrences.forEach((reason, clients) -> {
            clients.values().removeIf(occurrence -> now - occurrence.at > RETENTION.toNanos());
            clients.forEach((client, occurrence) -> events.add(describe(reason, client, occurrence, now)));
        });
        return events;
    }

    private static SelectorEvent describe(SelectorReason reason, Client client, Occurrence occurrence, long now) {
        return SelectorEvent.newBuilder()
                .setReason(reason)
                .setClientId(client.id)
                .setSoftware(client.software)
                .setZone(client.zone)
                .setTopic(occurrence.topic)
                .setSecondsAgo((now - occurrence.at) / NANOS_PER_SECOND)
                .build();
    }
}
