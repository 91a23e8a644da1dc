// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.ledger;

import io.walbridge.proto.v1.TrafficCounters;
import io.walbridge.proto.v1.TrafficEntry;

import java.net.InetAddress;
import java.util.concurrent.atomic.AtomicLongArray;

/** The counters of one {@link Key}. Its public methods are thread-safe and do not block. */
public final class Entry {
    /** The value of each {@link Counter}, by its ordinal. */
    private final AtomicLongArray counts = new AtomicLongArray(Counter.values().length);
    /** Unique within a ledger, so that a reader can tell an entry from its successor after an eviction. */
    private final long id;
    /** The total that includes this entry, or null if this entry is a total. */
    private final Entry total;

    /** Where the client's latest request came from. Null for followers and totals. */
    private volatile Source source;

    /** The counted bytes that no longer protect this entry from eviction. Guarded by the ledger's monitor. */
    long discount;
    /** The part of the counts that {@link Ledger#drainReplication} has already returned. Guarded by the ledger's monitor. */
    Replicated drained = Replicated.NONE;

    /** When the accounting last sampled a batch of this entry, as a value of System.nanoTime, or 0 if it never has. */
    public volatile long sampledAt;

    /**
     * The evidence for a client's zone.
     *
     * @param addressZone the zone of the address, or "" if it is unknown
     * @param rack the client's {@code client.rack}, truncated and translated to a zone, or "" if it has none
     * @param isRackKnown whether the rack names the zone of a broker or of a subnet
     */
    public record Source(InetAddress address, String addressZone, String rack, boolean isRackKnown) {
        /**
         * Returns the client's zone, or "" if it is unknown. The cloud bills by address, so the address takes precedence over the rack.
         * A client can send any rack, and the zone is part of the key of a total, so only a known rack counts.
         */
        public String zone() {
            return (addressZone.isEmpty() && isRackKnown) ? rack : addressZone;
        }
    }

    Entry(long id, Entry total) {
        this.id = id;
        this.total = total;
    }

    /** Adds to this entry and to its total. The total comes first, so that the entries never exceed their total. */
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
        if (!latest.equals(source)) { // The source rarely changes, and reading a volatile field is cheaper than writing it.
            source = latest;
        }
    }

    long get(Counter counter) {
        return counts.get(counter.ordinal());
    }

    /** Returns the bytes that protect this entry from eviction. Requires the ledger's monitor. */
    long weight() {
        long countedBytes = get(Counter.BYTES) + get(Counter.AVOIDED_BYTES) + get(Counter.PROTOCOL_BYTES);
        return countedBytes - discount;
    }

    /** Returns a message with the fields that are not part of the key. */
    TrafficEntry.Builder describe() {
        TrafficCounters.Builder counters = TrafficCounters.newBuilder();
        for (int ordinal = 0; ordinal < counts.length(); ordinal++) {
            int fieldNumber = ordinal + 1;
            counters.setField(TrafficCounters.getDescriptor().findFieldByNumber(fieldNumber), counts.get(ordinal));
        }
        TrafficEntry.Builder entry = TrafficEntry.newBuilder().setId(id).setCounters(counters);
        Source latest = source;
        if (latest != null) {
            entry.setAddress(latest.address.getHostAddress());
            entry.setAddressZone(latest.addressZone);
            entry.setRack(latest.rack);
            entry.setHasRack(latest.isRackKnown);
        }
        return entry;
    }
}
