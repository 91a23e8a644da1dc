// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.ledger;

import io.walbridge.proto.v1.Direction;
import io.walbridge.proto.v1.TrafficEntry;
import io.walbridge.proto.v1.TrafficLedger;
import org.apache.kafka.common.Uuid;

import java.time.Duration;
import java.util.Collection;
import java.util.HashMap;
import java.util.HashSet;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import java.util.function.Function;
import java.util.function.LongSupplier;

/**
 * The broker's only table of traffic. The accounting and the relay write to it. The account for the CLI and the reports to
 * the daemon are views of it. Thread-safe; a lookup takes a lock only to create an entry.
 *
 * <p>The totals are exact. The number of entries is limited, because clients choose their own ids. The table keeps the largest
 * entries, with the algorithm of Misra and Gries: when it is full, it subtracts the median weight from every entry, and evicts the
 * entries that have no weight left. The table is full at 8,192 entries, or when they take more than 1 MiB in an account. Each round
 * removes the median from at least half of N entries, so all rounds together take at most 2/N of the recent bytes from any one entry.
 * A larger entry is therefore never evicted. N is several thousand with ordinary names, and about 400 with the longest.
 */
public final class Ledger {
    static final int MAX_ENTRIES = 8192;
    /** The limit of the serialized entries. Kafka copies them for each response, and keeps the copy until the client has read it. */
    static final int MAX_BYTES = 1 << 20;

    /** An entry's weight halves in this time, so that clients that have left make room. */
    private static final Duration HALF_LIFE = Duration.ofMinutes(10);

    private final Map<Key, Entry> totals = new ConcurrentHashMap<>();
    private final Map<Key, Entry> entries = new ConcurrentHashMap<>();
    private final LongSupplier nanoClock;

    // The remaining fields are guarded by the monitor.
    /** The replication that was counted in evicted entries and has not been drained yet, by the keys of their totals. */
    private final Map<Key.Follower, Replicated> evictedReplication = new HashMap<>();
    private long lastId;
    /** The time up to which {@link #HALF_LIFE} has been applied to the weights. */
    private long agedAt;
    private long evictions;

    /**
     * Translates the ids in the keys of followers to names.
     *
     * @param brokerZones the zone of each broker, by id
     */
    public record Names(Map<Integer, String> brokerZones, Function<Uuid, String> topicName) {}

    public Ledger(LongSupplier nanoClock) {
        this.nanoClock = nanoClock;
        agedAt = nanoClock.getAsLong();
    }

    /** Returns the entry of a key, and creates it if necessary. Add bytes to it at once, because an empty entry is evicted first. */
    public Entry entry(Key key) {
        Entry entry = entries.get(key);
        return entry != null ? entry : createEntry(key);
    }

    /** Returns the total that includes a key. Traffic that belongs to no topic is added there. */
    public Entry total(Key key) {
        Entry total = totals.get(key.total());
        return total != null ? total : createTotal(key);
    }

    private synchronized Entry createTotal(Key key) {
        return totals.computeIfAbsent(key.total(), absent -> newEntry(/* total= */ null));
    }

    private synchronized Entry createEntry(Key key) {
        if (entries.size() >= MAX_ENTRIES) {
            evictSmallerHalf();
        }
        Entry total = total(key);
        return entries.computeIfAbsent(key, absent -> newEntry(total));
    }

    private Entry newEntry(Entry total) {
        lastId++;
        return new Entry(lastId, total);
    }

    /** Returns how often the table has been full. */
    public synchronized long evictions() {
        return evictions;
    }

    private void evictSmallerHalf() {
        evictions++;
        ageWeights();
        long median = medianWeight();
        entries.forEach((key, entry) -> {
            entry.discount += median;
            if (entry.weight() <= 0) {
                evict(key, entry);
            }
        });
    }

    /** Halves each entry's weight once for each half-life that has passed since the weights were last aged. */
    private void ageWeights() {
        long halfLives = (nanoClock.getAsLong() - agedAt) / HALF_LIFE.toNanos();
        agedAt += halfLives * HALF_LIFE.toNanos();
        long shift = Math.min(halfLives, Long.SIZE - 1); // Java would take a larger shift modulo 64.
        for (Entry entry : entries.values()) {
            long weight = entry.weight();
            long agedWeight = weight >> shift;
            entry.discount += weight - agedWeight;
        }
    }

    private long medianWeight() {
        long[] weights = entries.values().stream().mapToLong(Entry::weight).sorted().toArray();
        return weights[weights.length / 2];
    }

    private void evict(Key key, Entry entry) {
        entries.remove(key);
        if (key instanceof Key.Follower follower) {
            drainInto(evictedReplication, follower.total(), entry); // The daemon must still receive these bytes.
        }
    }

    /** Returns the replication since the previous call. The replication of evicted entries is listed without a topic id. */
    public synchronized Map<Key.Follower, Replicated> drainReplication() {
        Map<Key.Follower, Replicated> changes = new HashMap<>(evictedReplication);
        evictedReplication.clear();
        entries.forEach((key, entry) -> {
            if (key instanceof Key.Follower follower) {
                drainInto(changes, follower, entry);
            }
        });
        return changes;
    }

    /** Adds what an entry has counted since it was last drained to the changes of a key. */
    private static void drainInto(Map<Key.Follower, Replicated> changes, Key.Follower key, Entry entry) {
        Replicated current = Replicated.of(entry);
        if (!current.equals(entry.drained)) {
            changes.merge(key, current.minus(entry.drained), Replicated::plus);
            entry.drained = current;
        }
    }

    /** Returns the current values of the totals. */
    public List<TrafficEntry> totals(Names names) {
        return List.copyOf(describeAll(totals, names).values());
    }

    /**
     * Returns the current values of the entries, in at most {@link #MAX_BYTES}. It evicts the entries that do not fit. If it only
     * left them out, a reader would take their later return for new traffic.
     */
    public List<TrafficEntry> entries(Names names) {
        Map<Entry, TrafficEntry> described = describeAll(entries, names);
        while (serializedSize(described.values()) > MAX_BYTES) {
            synchronized (this) {
                evictSmallerHalf();
                described.keySet().retainAll(new HashSet<>(entries.values()));
            }
        }
        return List.copyOf(described.values());
    }

    private static int serializedSize(Collection<TrafficEntry> described) {
        return TrafficLedger.newBuilder().addAllEntries(described).build().getSerializedSize();
    }

    private static Map<Entry, TrafficEntry> describeAll(Map<Key, Entry> table, Names names) {
        Map<Entry, TrafficEntry> described = new LinkedHashMap<>();
        table.entrySet().stream()
                .limit(MAX_ENTRIES) // The table is not locked, so new entries can appear during the iteration.
                .forEach(row -> described.put(row.getValue(), describe(row.getKey(), row.getValue(), names)));
        return described;
    }

    private static TrafficEntry describe(Key key, Entry entry, Names names) {
        TrafficEntry.Builder message = entry.describe();
        if (key instanceof Key.Client client) {
            String software = (client.softwareName() + " " + client.softwareVersion()).trim();
            message.setDirection(client.direction())
                    .setZone(client.zone())
                    .setTopic(client.topic())
                    .setPrincipal(client.principal())
                    .setClientId(client.clientId())
                    .setSoftware(software);
        } else if (key instanceof Key.Follower follower) {
            boolean hasTopic = !follower.topicId().equals(Uuid.ZERO_UUID);
            String topic = hasTopic ? names.topicName.apply(follower.topicId()) : "";
            message.setDirection(Direction.DIRECTION_REPLICATE)
                    .setZone(names.brokerZones.getOrDefault(follower.id(), ""))
                    .setTopic(topic)
                    .setFollowerId(follower.id())
                    .setPath(follower.path())
                    .setReason(follower.reason());
        }
        return message.build();
    }
}
