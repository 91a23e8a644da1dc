// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.relay.hooks;

import java.util.Arrays;

/**
 * A partition's assignment in the cluster metadata. All values are broker ids.
 *
 * @param replicas the first replica is the preferred leader
 * @param removing the replicas that a running reassignment will remove
 */
record Assignment(int leader, int[] replicas, int[] isr, int[] removing) {
    /**
     * Returns whether a preferred leader election is possible, or a reassignment is removing the leader. The partition is then direct
     * although its topic is relayed (ADR 4), because a new leader would lack the records that were being withheld from it.
     */
    boolean expectsLeaderChange() {
        int preferredLeader = replicas[0];
        boolean isElectionPossible = preferredLeader != leader && contains(isr, preferredLeader);
        return isElectionPossible || contains(removing, leader);
    }

    private static boolean contains(int[] brokers, int broker) {
        return Arrays.stream(brokers).anyMatch(id -> id == broker);
    }
}
