// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.accounting;

import io.walbridge.proto.v1.Direction;
import io.walbridge.proto.v1.TrafficCounters;
import io.walbridge.proto.v1.TrafficEntry;

import java.time.Duration;
import java.util.Comparator;
import java.util.List;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.atomic.AtomicLongArray;
import java.util.function.LongSupplier;

/**
 * Counts bytes by direction, zone, topic and client, in bounded memory. The totals by direction and zone are exact. Of the
 * entries it keeps the largest, with the algorithm of Misra and Gries: when the table is full, it evicts the smaller half
 * and discounts the others by the median. An entry with more than 1/4,096 of the recent bytes is therefore never evicted.
 * Thread-safe; only a new entry takes a lock.
 */
final class TrafficTable {
    static final int MAX_ENTRIES = 8192;
    static final int MAX_TEXT = 128;

    /** An entry's weight halves in this time, so that clients that have left make room. */
    private static final Duration HALF_LIFE = Duration.ofMinutes(10);

    /** The fields of TrafficCounters, in the order of their numbers. */
    enum Counter {
        BYTES, AVOIDED_BYTES, LEADER_ONLY_BYTES, BATCHES, ACKS_ALL_BYTES, TRANSACTIONAL_BYTES, SAMPLED_BYTES, UNKEYED_BYTES,
        COMPRESSIBLE_BYTES
    }

    /** Comparable, so that client ids with the same hash code do not make lookups linear. */
    private record Key(Direction direction, String zone, String topic, String clientId) implements Comparable<Key> {
        private static final Comparator<Key> ORDER = Comparator.comparing(Key::clientId).thenComparing(Key::topic)
                .thenComparing(Key::zone).thenComparing(Key::direction);

        @Override
        public int compareTo(Key other) {
            return ORDER.compare(this, other);
        }
    }

    static final class Entry {
        private final AtomicLongArray counts = new AtomicLongArray(Counter.values().length);
        private final long id;
        /** Null if this is a total. */
        private final Entry total;
        /** The bytes that no longer protect it from eviction. Guarded by the table's monitor. */
        private long discount;

        volatile String software = "";
        volatile long sampledAt;

        private Entry(long id, Entry total) {
            this.id = id;
            this.total = total;
        }

        void add(Counter counter, long amount) {
            if (amount != 0) {
                total.counts.addAndGet(counter.ordinal(), amount);
                counts.addAndGet(counter.ordinal(), amount);
            }
        }

        private long weight() {
            return counts.get(Counter.BYTES.ordinal()) + counts.get(Counter.AVOIDED_BYTES.ordinal()) - discount;
        }

        private TrafficEntry describe(Key key) {
            TrafficCounters.Builder counters = TrafficCounters.newBuilder();
            for (int i = 0; i < counts.length(); i++) {
                counters.setField(TrafficCounters.getDescriptor().findFieldByNumber(i + 1), counts.get(i));
            }
            return TrafficEntry.newBuilder().setId(id).setDirection(key.direction).setZone(key.zone).setTopic(key.topic)
                    .setClientId(key.clientId).setSoftware(software).setCounters(counters).build();
        }
    }

    private final Map<Key, Entry> totals = new ConcurrentHashMap<>();
    private final Map<Key, Entry> entries = new ConcurrentHashMap<>();
    private final LongSupplier nanoClock;
    private long lastId;
    private long agedAt;

    TrafficTable(LongSupplier nanoClock) {
        this.nanoClock = nanoClock;
        agedAt = nanoClock.getAsLong();
    }

    /** Returns at most {@link #MAX_TEXT} characters, and "" for null. */
    static String truncate(String text) {
        return text == null ? "" : text.substring(0, Math.min(text.length(), MAX_TEXT));
    }

    /**
     * Returns an entry, to which the caller should add bytes at once.
     *
     * @param zone empty if it is unknown; must come from the configuration, because zones are never evicted
     */
    Entry entry(Direction direction, String zone, String topic, String clientId) {
        Key key = new Key(direction, zone, topic, truncate(clientId));
        Entry entry = entries.get(key);
        return entry != null ? entry : admit(key);
    }

    private synchronized Entry admit(Key key) {
        if (entries.size() >= MAX_ENTRIES) {
            evict();
        }
        Entry total = totals.computeIfAbsent(new Key(key.direction, key.zone, "", ""), any -> new Entry(++lastId, null));
        return entries.computeIfAbsent(key, any -> new Entry(++lastId, total));
    }

    private void evict() {
        long halvings = (nanoClock.getAsLong() - agedAt) / HALF_LIFE.toNanos();
        agedAt += halvings * HALF_LIFE.toNanos();
        entries.values().forEach(entry -> entry.discount += entry.weight() - (entry.weight() >> Math.min(halvings, 63)));
        long median = entries.values().stream().mapToLong(Entry::weight).sorted().toArray()[entries.size() / 2];
        entries.values().forEach(entry -> entry.discount += median);
        entries.values().removeIf(entry -> entry.weight() <= 0);
    }

    List<TrafficEntry> totals() {
        return describe(totals);
    }

    List<TrafficEntry> entries() {
        return describe(entries);
    }

    private static List<TrafficEntry> describe(Map<Key, Entry> table) {
        return table.entrySet().stream().limit(MAX_ENTRIES).map(entry -> entry.getValue().describe(entry.getKey())).toList();
    }
}
