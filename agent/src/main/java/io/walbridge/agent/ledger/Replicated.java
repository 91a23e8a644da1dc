// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.ledger;

/**
 * The counters of a follower's entry that the daemon needs, or the change of those counters.
 *
 * @param bytes the record bytes in Fetch responses
 * @param confirmedBytes the record bytes that the follower has read from a bucket
 * @param protocolBytes the bytes around the records; on the path through a bucket, these are the pointers
 */
public record Replicated(long bytes, long confirmedBytes, long protocolBytes) {
    static final Replicated NONE = new Replicated(0, 0, 0);

    static Replicated of(Entry entry) {
        return new Replicated(entry.get(Counter.BYTES), entry.get(Counter.CONFIRMED_BYTES), entry.get(Counter.PROTOCOL_BYTES));
    }

    Replicated plus(Replicated other) {
        return new Replicated(bytes + other.bytes, confirmedBytes + other.confirmedBytes, protocolBytes + other.protocolBytes);
    }

    Replicated minus(Replicated other) {
        return new Replicated(bytes - other.bytes, confirmedBytes - other.confirmedBytes, protocolBytes - other.protocolBytes);
    }
}
