// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.ledger;

import io.walbridge.proto.v1.Direction;
import io.walbridge.proto.v1.TrafficEntry;
import org.apache.kafka.common.Uuid;

import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import java.util.function.Function;
import java.util.function.LongSupplier;

/**
 * The broker's only table of traffic (ADR 37). The accounting and the relay write to it. The account for the CLI and the
 * reports to the daemon are views of it.
 *
 * <p>Its memory is bounded. The totals are exact. Of the entries it keeps the largest, with the algorithm of Misra and
 * Gries: when the table is full, it evicts the smaller half and discounts the others by the median. An entry with more
 * than 1/4,096 of the recent bytes is therefore never evicted. Thread-safe; a lookup takes a lock only for a new entry.
 */
public final class Ledger {
    static final int MAX_ENTRIES = 8192;

    /** An entry's weight halves in this time, so that clients that have left make room. */
    private static final Duration HALF_LIFE = Duration.ofMinutes(10);

    private final Map<Key, Entry> totals = new ConcurrentHashMap<>();
    private final Map<Key, Entry> entries = new ConcurrentHashMap<>();
    private final LongSupplier nanoClock;

    // The remaining fields are guarded by the monitor.
    /** The replication of evicted entries that has not been drained, by the keys of their totals. */
    private final Map<Key.Follower, Replicated> evicted = new HashMap<>();

    private long lastId;
    private long agedAt;
    private long evictions;

    /** Translates the ids in the keys of followers. */
    public record Names(Map<Integer, String> brokerZones, Function<Uuid, String> topicName) {}

    public Ledger(LongSupplier nanoClock) {
        this.nanoClock = nanoClock;
        agedAt = nanoClock.getAsLong();
    }

    /** Returns an entry, to which the caller should add bytes at once. */
    public Entry entry(Key key) {
        Entry entry = entries.get(key);
        return entry != null ? entry : admit(key);
    }

    /** Returns the total of a key, for traffic that belongs to no topic. */
    public Entry total(Key key) {
        Entry total = totals.get(key.total());
        return total != null ? total : admitTotal(key);
    }

    private synchronized Entry admitTotal(Key key) {
        return totals.computeIfAbsent(key.total(), any -> new Entry(++lastId, null));
    }

    private synchronized Entry admit(Key key) {
        if (entries.size() >= MAX_ENTRIES) {
            evict();
        }
        Entry total = total(key);
        return entries.computeIfAbsent(key, any -> new Entry(++lastId, total));
    }

    /** Returns how often the table has been full. */
    public synchronized long evictions() {
        return evictions;
    }

    private void evict() {
        evictions++;
        long halvings = (nanoClock.getAsLong() - agedAt) / HALF_LIFE.toNanos();
        agedAt += halvings * HALF_LIFE.toNanos();
        entries.values().forEach(entry -> entry.discount += entry.weight() - (entry.weight() >> Math.min(halvings, 63)));
        long median = entries.values().stream().mapToLong(Entry::weight).sorted().toArray()[entries.size() / 2];
        entries.forEach((key, entry) -> {
            entry.discount += median;
            if (entry.weight() <= 0) {
                entries.remove(key);
                if (key instanceof Key.Follower follower) {
                    drain(entry, follower.total(), evicted);
                }
            }
        });
    }

    /** Returns the replication since the previous call. That of evicted entries has no topic id. */
    public synchronized Map<Key.Follower, Replicated> drainReplication() {
        Map<Key.Follower, Replicated> changes = new HashMap<>(evicted);
        evicted.clear();
        entries.forEach((key, entry) -> {
            if (key instanceof Key.Follower follower) {
                drain(entry, follower, changes);
            }
        });
        return changes;
    }

    private static void drain(Entry entry, Key.Follower key, Map<Key.Follower, Replicated> changes) {
        Replicated current = Replicated.of(entry);
        if (!current.equals(entry.drained)) {
            changes.merge(key, current.minus(entry.drained), Replicated::plus);
            entry.drained = current;
        }
    }

    public List<TrafficEntry> totals(Names names) {
        return describe(totals, names);
    }

    public List<TrafficEntry> entries(Names names) {
        return describe(entries, names);
    }

    private static List<TrafficEntry> describe(Map<Key, Entry> table, Names names) {
        return table.entrySet().stream().limit(MAX_ENTRIES).map(each -> describe(each.getKey(), each.getValue(), names)).toList();
    }

    private static TrafficEntry describe(Key key, Entry entry, Names names) {
        TrafficEntry.Builder result = entry.describe();
        if (key instanceof Key.Client client) {
            result.setDirection(client.direction()).setZone(client.zone()).setTopic(client.topic())
                    .setPrincipal(client.principal()).setClientId(client.clientId())
                    .setSoftware((client.softwareName() + " " + client.softwareVersion()).trim());
        } else if (key instanceof Key.Follower follower) {
            boolean hasTopic = !follower.topicId().equals(Uuid.ZERO_UUID);
            result.setDirection(Direction.DIRECTION_REPLICATE).setZone(names.brokerZones.getOrDefault(follower.id(), ""))
                    .setTopic(hasTopic ? names.topicName.apply(follower.topicId()) : "")
                    .setFollowerId(follower.id()).setPath(follower.path()).setReason(follower.reason());
        }
        return result.build();
    }
}
