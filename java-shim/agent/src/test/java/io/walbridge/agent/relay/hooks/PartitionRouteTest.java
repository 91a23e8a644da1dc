// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.relay.hooks;

import static org.junit.jupiter.api.Assertions.assertEquals;

import io.walbridge.agent.relay.hooks.PartitionRoute.Assignment;
import org.junit.jupiter.api.Test;

import java.time.Duration;
import java.util.function.BooleanSupplier;

class PartitionRouteTest {
    private static final int[] ALL = {2, 1, 3};
    private static final int[] NONE = {};

    private long now = -1;
    private final PartitionRoute route = new PartitionRoute(now);

    /** Returns for how many of the seconds the partition is direct. */
    private double directSeconds(double seconds, BooleanSupplier isDirect) {
        double direct = 0;
        for (double elapsed = 0; elapsed < seconds; elapsed += 0.5) {
            now += Duration.ofMillis(500).toNanos();
            direct += isDirect.getAsBoolean() ? 0.5 : 0;
        }
        return direct;
    }

    private double produce(double seconds, boolean isProtected) {
        return directSeconds(seconds, () -> route.isLatencyBound(isProtected, now));
    }

    private double lead(double seconds, Assignment assignment) {
        return directSeconds(seconds, () -> route.expectsLeaderChange(assignment, Duration.ofMinutes(6), now));
    }

    @Test
    void isDirectOnlyWhileProtectedAppendsAreFrequent() {
        for (int minute = 0; minute < 100; minute++) {
            assertEquals(0, produce(2.5, true) + produce(57.5, false));
        }
        for (int time = 0; time < 3; time++) {
            assertEquals(57.5, produce(60, true));
            assertEquals(9.5, produce(60, false));
        }
    }

    @Test
    void expectsAPreferredElectionForALimitedTime() {
        Assignment imbalanced = new Assignment(1, ALL, ALL, NONE);
        assertEquals(0, lead(3600, new Assignment(2, ALL, ALL, NONE)));
        assertEquals(359.5, lead(3600, imbalanced));
        assertEquals(0, lead(3600, new Assignment(1, ALL, new int[] {1, 3}, NONE)), "the preferred leader is down");
        assertEquals(359.5, lead(3600, imbalanced));
    }

    @Test
    void expectsTheEndOfAReassignmentThatRemovesTheLeader() {
        assertEquals(3600, lead(3600, new Assignment(1, new int[] {4, 2, 3, 1}, ALL, new int[] {1})));
        assertEquals(0, lead(3600, new Assignment(2, new int[] {2, 4, 3, 1}, ALL, new int[] {1})));
    }
}
