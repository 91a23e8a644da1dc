// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.relay.hooks;

import java.time.Duration;
import java.util.Arrays;

/**
 * Predicts the planned leader changes of one partition, before which it is direct although its topic is relayed
 * (ADR 20). It has no clock; times are those of System.nanoTime. Not thread-safe.
 */
final class LeaderChangeForecast {
    /** When a preferred election was last impossible. */
    private long balancedAt;

    /** A partition's assignment in the metadata. The first replica is the preferred leader. */
    record Assignment(int leader, int[] replicas, int[] isr, int[] removing) {}

    LeaderChangeForecast(long now) {
        balancedAt = now;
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
