// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.selector;

import io.walbridge.proto.v1.SelectorEvent;
import io.walbridge.proto.v1.SelectorReason;

import java.time.Duration;
import java.util.ArrayList;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;

/** Remembers which consumers recently read from a leader in another zone, and why. Thread-safe; times are those of System.nanoTime. */
final class ConsumerLog {
    /** Each reason has its own limit, so that a frequent one does not evict the others. */
    static final int MAX_PER_REASON = 32;
    static final Duration RETENTION = Duration.ofMinutes(10);
    private static final int MAX_NAME_LENGTH = 128;

    /** Each inner map is ordered from the oldest event to the latest. */
    private final Map<SelectorReason, LinkedHashMap<Client, Occurrence>> events = new LinkedHashMap<>();

    private record Client(String id, String software) {}

    private record Occurrence(String topic, long at) {}

    synchronized void record(ConsumerFetch consumer, String topic, SelectorReason reason, long now) {
        String software = consumer.library().softwareName() + " " + consumer.library().softwareVersion();
        Client client = new Client(truncate(consumer.clientId()), truncate(software));
        LinkedHashMap<Client, Occurrence> clients = events.computeIfAbsent(reason, any -> new LinkedHashMap<>());
        clients.remove(client);
        clients.put(client, new Occurrence(topic, now));
        if (clients.size() > MAX_PER_REASON) {
            clients.remove(clients.keySet().iterator().next());
        }
    }

    private static String truncate(String name) {
        return name == null ? "" : name.substring(0, Math.min(name.length(), MAX_NAME_LENGTH));
    }

    synchronized List<SelectorEvent> recent(long now) {
        List<SelectorEvent> recent = new ArrayList<>();
        events.forEach((reason, clients) -> {
            clients.values().removeIf(last -> now - last.at > RETENTION.toNanos());
            clients.forEach((client, last) -> recent.add(SelectorEvent.newBuilder().setReason(reason).setClientId(client.id)
                    .setSoftware(client.software).setTopic(last.topic).setSecondsAgo((now - last.at) / 1e9).build()));
        });
        return recent;
    }
}
