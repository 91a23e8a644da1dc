// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.ledger;

import io.walbridge.proto.v1.TrafficCounters;
import io.walbridge.proto.v1.TrafficEntry;

import java.net.InetAddress;
import java.util.concurrent.atomic.AtomicLongArray;

/** The counters of one {@link Key}. Its public methods are thread-safe and do not block. */
public final class Entry {
    private final AtomicLongArray counts = new AtomicLongArray(Counter.values().length);
    private final long id;
    /** Null if this is a total. */
    private final Entry total;

    private volatile Source source;

    /** The bytes that no longer protect it from eviction. Guarded by the ledger's monitor. */
    long discount;
    /** What {@link Ledger#drainReplication} has returned so far. Guarded by the ledger's monitor. */
    Replicated drained = Replicated.NONE;

    /** When a batch was last sampled, in the time of System.nanoTime, or 0. */
    public volatile long sampledAt;

    /**
     * The evidence for a client's zone.
     *
     * @param addressZone the zone of the address, or ""
     * @param hasRack whether the client named its zone in {@code client.rack}
     */
    public record Source(InetAddress address, String addressZone, boolean hasRack) {}

    Entry(long id, Entry total) {
        this.id = id;
        this.total = total;
    }

    /** Adds to this entry and to its total. */
    public void add(Counter counter, long amount) {
        if (amount == 0) {
            return;
        }
        if (total != null) {
            total.add(counter, amount);
        }
        counts.addAndGet(counter.ordinal(), amount);
    }

    public void setSource(Source latest) {
        if (!latest.equals(source)) {
            source = latest;
        }
    }

    long get(Counter counter) {
        return counts.get(counter.ordinal());
    }

    long weight() {
        return get(Counter.BYTES) + get(Counter.AVOIDED_BYTES) + get(Counter.PROTOCOL_BYTES) - discount;
    }

    /** Returns the fields that are not part of the key. */
    TrafficEntry.Builder describe() {
        TrafficCounters.Builder counters = TrafficCounters.newBuilder();
        for (int i = 0; i < counts.length(); i++) {
            counters.setField(TrafficCounters.getDescriptor().findFieldByNumber(i + 1), counts.get(i));
        }
        TrafficEntry.Builder entry = TrafficEntry.newBuilder().setId(id).setCounters(counters);
        Source latest = source;
        if (latest != null) {
            entry.setAddress(latest.address.getHostAddress()).setAddressZone(latest.addressZone).setHasRack(latest.hasRack);
        }
        return entry;
    }
}
