// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.relay.hooks;

import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertTrue;

import org.junit.jupiter.api.Test;

class AssignmentTest {
    private static final int[] ALL = {2, 1, 3};
    private static final int[] NONE = {};

    @Test
    void expectsAPreferredElectionWhileItIsPossible() {
        assertFalse(new Assignment(2, ALL, ALL, NONE).expectsLeaderChange());
        assertTrue(new Assignment(1, ALL, ALL, NONE).expectsLeaderChange());
        assertFalse(new Assignment(1, ALL, new int[] {1, 3}, NONE).expectsLeaderChange(), "the preferred leader is down");
    }

    @Test
    void expectsTheEndOfAReassignmentThatRemovesTheLeader() {
        assertTrue(new Assignment(1, new int[] {4, 2, 3, 1}, ALL, new int[] {1}).expectsLeaderChange());
        assertFalse(new Assignment(2, new int[] {2, 4, 3, 1}, ALL, new int[] {1}).expectsLeaderChange());
    }
}
