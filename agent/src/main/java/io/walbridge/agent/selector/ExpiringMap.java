// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.selector;

import java.time.Duration;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import java.util.function.Predicate;
import java.util.function.Supplier;

/**
 * A bounded map that evicts the entries that have not been used for a while. It has no thread: the callers of {@link #getOrCreate} and
 * {@link #evictExpired} do the evicting. Thread-safe; times are values of System.nanoTime.
 */
final class ExpiringMap<K, V> {
    /** How often the entries are checked for expiry. */
    private static final Duration SWEEP_INTERVAL = Duration.ofSeconds(10);

    private final Map<K, Slot<V>> slots = new ConcurrentHashMap<>();
    private final int capacity;
    private final Duration retention;
    private volatile long sweptAt;

    private static final class Slot<V> {
        final V value;
        volatile long usedAt;

        Slot(V value, long now) {
            this.value = value;
            usedAt = now;
        }
    }

    /**
     * @param capacity the maximum number of entries, which concurrent insertions can exceed by one entry each
     * @param retention how long an entry is kept after its last use
     */
    ExpiringMap(int capacity, Duration retention, long now) {
        this.capacity = capacity;
        this.retention = retention;
        sweptAt = now;
    }

    /** Returns a key's value, and creates it if it is missing. This counts as a use. Returns null if a new entry does not fit. */
    V getOrCreate(K key, long now, Supplier<V> create) {
        evictExpired(now);
        Slot<V> slot = slots.get(key);
        if (slot == null) {
            if (slots.size() >= capacity) {
                return null;
            }
            slot = slots.computeIfAbsent(key, absent -> new Slot<>(create.get(), now));
        }
        slot.usedAt = now;
        return slot.value;
    }

    /** Returns a key's value or null, and does not count as a use. */
    V peek(K key) {
        Slot<V> slot = slots.get(key);
        return slot == null ? null : slot.value;
    }

    void remove(K key) {
        slots.remove(key);
    }

    boolean isEmpty() {
        return slots.isEmpty();
    }

    boolean anyMatch(Predicate<V> condition) {
        return slots.values().stream().anyMatch(slot -> condition.test(slot.value));
    }

    /** Evicts the expired entries if a sweep is due. Most calls return at once. */
    void evictExpired(long now) {
        if (now - sweptAt >= SWEEP_INTERVAL.toNanos()) {
            sweptAt = now;
            slots.values().removeIf(slot -> now - slot.usedAt > retention.toNanos());
        }
    }
}
