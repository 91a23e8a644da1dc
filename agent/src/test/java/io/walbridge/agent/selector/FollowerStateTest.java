// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.selector;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertTrue;

import org.junit.jupiter.api.Test;

import java.time.Duration;
import java.util.ArrayList;
import java.util.List;

class FollowerStateTest {
    private static final long MS = 1_000_000;
    private static final long SECOND = 1_000 * MS;
    private static final Duration MAX_STALENESS = Duration.ofSeconds(3);

    private final FollowedPartition partition = new FollowedPartition(new Object(), 0, 0);

    @Test
    void aHealthyFollowerLagsByLittleMoreThanALongPoll() {
        Duration longPoll = Duration.ofMillis(500);
        assertTrue(new Follower(2, true, Duration.ofMillis(2_000), 0, 0).isHealthy(longPoll));
        assertFalse(new Follower(2, true, Duration.ofMillis(2_001), 0, 0).isHealthy(longPoll));
    }

    @Test
    void aFollowerIsBehindWithoutResponses() {
        partition.onLeaderResponse(SECOND, 0);
        assertFalse(partition.isBehind(MAX_STALENESS, 4 * SECOND));
        assertTrue(partition.isBehind(MAX_STALENESS, 4 * SECOND + 1));
    }

    @Test
    void responsesDoNotCountWhileThePartitionLags() {
        partition.onLeaderHighWatermark(100);
        partition.onLeaderResponse(4 * SECOND, 99);
        assertTrue(partition.isBehind(MAX_STALENESS, 4 * SECOND));
        partition.onLeaderResponse(5 * SECOND, 100);
        assertFalse(partition.isBehind(MAX_STALENESS, 5 * SECOND));
    }

    @Test
    void responsesDoNotCountAfterAnError() {
        partition.onLeaderError();
        partition.onLeaderResponse(4 * SECOND, 100);
        assertTrue(partition.isBehind(MAX_STALENESS, 4 * SECOND));
    }

    @Test
    void theLongestWaitingFetchCountsAsAConsumer() {
        assertFalse(partition.hasConsumers(0));
        partition.onConsumerFetch(5_000, 0);
        partition.onConsumerFetch(500, SECOND);
        assertTrue(partition.hasConsumers(6 * SECOND - 1));
        assertFalse(partition.hasConsumers(6 * SECOND));
    }

    @Test
    void aConsumerThatStaysIsServedBetweenTheAttemptsToSendItBack() {
        assertEquals(List.of(0L, 1L, 3L, 7L, 15L, 31L, 63L, 123L, 183L), attempts(false, 200));
        assertEquals(List.of(0L, 1L, 2L, 3L), attempts(true, 4));
    }

    private static List<Long> attempts(boolean isUrgent, int seconds) {
        SendBackBackoff backoff = new SendBackBackoff();
        List<Long> attempts = new ArrayList<>();
        for (long now = 0; now < seconds * SECOND; now += 100 * MS) {
            if (backoff.tryAcquire(isUrgent, now)) {
                attempts.add(now / SECOND);
            }
        }
        return attempts;
    }

    @Test
    void tablesAreBoundedAndExpire() {
        ExpiringMap<String, Integer> map = new ExpiringMap<>(2, Duration.ofSeconds(30), 0);
        assertEquals(1, map.getOrCreate("a", 0, () -> 1));
        assertEquals(2, map.getOrCreate("b", 0, () -> 2));
        assertNull(map.getOrCreate("c", 0, () -> 3));
        assertEquals(1, map.getOrCreate("a", 20 * SECOND, () -> 4));
        assertEquals(3, map.getOrCreate("c", 40 * SECOND, () -> 3));
        assertEquals(1, map.peek("a"));
        assertNull(map.peek("b"));
    }
}
