// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.selector;

import java.time.Duration;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import java.util.function.Predicate;
import java.util.function.Supplier;

/** A bounded map that evicts the entries that have not been used for a while. Thread-safe; times are those of System.nanoTime. */
final class ExpiringMap<K, V> {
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

    /** @param capacity concurrent insertions can exceed it by one entry each */
    ExpiringMap(int capacity, Duration retention, long now) {
        this.capacity = capacity;
        this.retention = retention;
        sweptAt = now;
    }

    /** Returns a key's value, and creates it if it is missing. Returns null if the map is too full for that. */
    V use(K key, long now, Supplier<V> create) {
        expire(now);
        Slot<V> slot = slots.get(key);
        if (slot == null) {
            if (slots.size() >= capacity) {
                return null;
            }
            slot = slots.computeIfAbsent(key, any -> new Slot<>(create.get(), now));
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

    /** Evicts the expired entries. Most calls return at once. */
    void expire(long now) {
        if (now - sweptAt >= SWEEP_INTERVAL.toNanos()) {
            sweptAt = now;
            slots.values().removeIf(slot -> now - slot.usedAt > retention.toNanos());
        }
    }
}
