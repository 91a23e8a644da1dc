// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.relay.hooks;

import static org.junit.jupiter.api.Assertions.assertEquals;

import io.walbridge.agent.relay.hooks.LeaderChangeForecast.Assignment;
import org.junit.jupiter.api.Test;

import java.time.Duration;

class LeaderChangeForecastTest {
    private static final int[] ALL = {2, 1, 3};
    private static final int[] NONE = {};

    private long now = -1;
    private final LeaderChangeForecast forecast = new LeaderChangeForecast(now);

    /** Returns for how many of the seconds the partition is direct. */
    private double lead(double seconds, Assignment assignment) {
        double direct = 0;
        for (double elapsed = 0; elapsed < seconds; elapsed += 0.5) {
            now += Duration.ofMillis(500).toNanos();
            direct += forecast.expectsLeaderChange(assignment, Duration.ofMinutes(6), now) ? 0.5 : 0;
        }
        return direct;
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
