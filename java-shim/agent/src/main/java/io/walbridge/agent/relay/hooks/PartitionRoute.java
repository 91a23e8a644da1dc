// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.relay.hooks;

import java.time.Duration;
import java.util.Arrays;

/**
 * Decides when a leader partition is direct although its topic is relayed (ADR 20). It has no clock; times are those of
 * System.nanoTime. Not thread-safe.
 */
final class PartitionRoute {
    /** Protected appends are frequent if every interval has had one for this long. */
    static final Duration FREQUENT = Duration.ofSeconds(3);
    /** The partition is direct for this long after they were last frequent. */
    static final Duration QUIET = Duration.ofSeconds(10);

    private long unprotectedAt;
    private long frequentAt;
    private long balancedAt;

    /** A partition's assignment in the metadata. The first replica is the preferred leader. */
    record Assignment(int leader, int[] replicas, int[] isr, int[] removing) {}

    PartitionRoute(long now) {
        unprotectedAt = now;
        frequentAt = now - QUIET.toNanos();
        balancedAt = now;
    }

    /** Ends an interval, and returns whether latency-bound producers keep the partition direct. */
    boolean isLatencyBound(boolean hadProtectedAppends, long now) {
        if (!hadProtectedAppends) {
            unprotectedAt = now;
        } else if (now - unprotectedAt >= FREQUENT.toNanos()) {
            frequentAt = now;
        }
        return now - frequentAt < QUIET.toNanos();
    }

    /**
     * Returns whether a reassignment removes the leader, or a preferred election is possible.
     *
     * @param maxImbalance an election that has been possible for longer is no longer expected
     */
    boolean expectsLeaderChange(Assignment assignment, Duration maxImbalance, long now) {
        int preferred = assignment.replicas[0];
        boolean isImbalanced = preferred != assignment.leader && contains(assignment.isr, preferred);
        if (!isImbalanced) {
            balancedAt = now;
        }
        return isImbalanced && now - balancedAt < maxImbalance.toNanos() || contains(assignment.removing, assignment.leader);
    }

    private static boolean contains(int[] brokers, int broker) {
        return Arrays.stream(brokers).anyMatch(id -> id == broker);
    }
}
