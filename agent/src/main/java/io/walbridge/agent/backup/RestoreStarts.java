// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.backup;

import io.walbridge.agent.broker.LeaderPartition;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

import java.util.HashMap;
import java.util.Map;

/**
 * Decides where a restore of a tiered log starts. A restored broker rebuilds its index of aborted transactions from its local log. If
 * that log began within an aborted transaction, read_committed consumers would get the transaction's tiered records. So a restore starts
 * at the end of the remote tier, or with the first aborted transaction that spans that end. Not thread-safe.
 */
final class RestoreStarts {
    private static final Logger LOG = LoggerFactory.getLogger(RestoreStarts.class);

    /** Kafka tiers only records whose transactions have ended, so the result for a key never changes. */
    private record Key(LeaderPartition leader, long firstUntiered) {}

    private Map<Key, Long> used = new HashMap<>();
    private Map<Key, Long> usedBefore = Map.of();

    /** Returns the first offset that a restore must write. If Kafka cannot tell, that is the log start offset. */
    long get(LeaderPartition leader, long firstUntiered) {
        Key key = new Key(leader, firstUntiered);
        try {
            Long known = used.getOrDefault(key, usedBefore.get(key));
            long start = known != null ? known : leader.startOfAbortedTransactions(firstUntiered);
            used.put(key, start);
            return Math.max(leader.logStartOffset(), start);
        } catch (RuntimeException e) {
            LOG.debug("Cannot look up the aborted transactions of {}", leader, e); // That is expected after a leader change.
            return leader.logStartOffset();
        }
    }

    /** Forgets the results that {@link #get} has not returned since the previous call. */
    void forgetUnused() {
        usedBefore = used;
        used = new HashMap<>();
    }
}
