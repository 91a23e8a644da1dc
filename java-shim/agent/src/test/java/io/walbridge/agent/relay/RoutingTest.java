// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.relay;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertSame;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.walbridge.agent.kafka.FetcherPool.FetcherThread;
import io.walbridge.agent.worker.Backoff;
import io.walbridge.proto.v1.RelayedTopic;
import io.walbridge.proto.v1.Routes;
import io.walbridge.proto.v1.SessionResponse;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.config.ConfigException;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;

import java.util.Map;

/** The follower's routing decisions. Leader 2 relays the topic "bulk", whose partition 1 lags. */
class RoutingTest {
    private static final long MS = 1_000_000;
    private static final long SECOND = 1000 * MS;
    private static final FetcherThread DIRECT = new FetcherThread(null, 2, 0);
    private static final FetcherThread RELAYED = new FetcherThread(null, 2, -1);

    private final RoutingTable routing = new RoutingTable(() -> { }, () -> 0);

    @BeforeEach
    void receiveRoutes() {
        routing.setEnabled(true);
        routing.update(SessionResponse.newBuilder().addLeaders(2).putRoutes(2, Routes.newBuilder()
                .addTopics(RelayedTopic.newBuilder().setName("bulk").addLaggingPartitions(1)).build()).build());
    }

    @Test
    void onlyCaughtUpPartitionsOfListedTopicsAreRelayed() {
        assertTrue(moves(DIRECT, "bulk", 0, true));
        assertFalse(moves(DIRECT, "bulk", 0, false));
        assertFalse(moves(DIRECT, "bulk", 1, true));
        assertFalse(moves(DIRECT, "other", 0, true));
        assertFalse(moves(RELAYED, "bulk", 0, true));
        assertTrue(moves(RELAYED, "bulk", 0, false));
        assertTrue(moves(RELAYED, "other", 0, true));
        assertEquals(Map.of(), routing.fallbacks());
    }

    @Test
    void aLaggingRelayedPartitionMakesItsLeaderDirect() {
        assertTrue(moves(RELAYED, "bulk", 1, true));
        assertEquals(Map.of(2, "fallback with a 1 s cooldown: partition bulk-1 is lagging"), routing.fallbacks());
        assertTrue(moves(RELAYED, "bulk", 0, true));
    }

    /** The daemon does not resend unchanged routes. */
    @Test
    void routesSurviveAMissedHeartbeat() {
        routing.close("test");
        assertTrue(moves(RELAYED, "bulk", 0, true));
        routing.update(SessionResponse.newBuilder().addLeaders(2).build());
        assertTrue(moves(DIRECT, "bulk", 0, true));
    }

    @Test
    void theCooldownDoublesAndResetsAfterAHealthyMinute() {
        long now = -5 * SECOND; // System.nanoTime may be negative.
        Backoff backoff = RelayConfig.cooldown(Map.of());
        Cooldown cooldown = null;
        for (int seconds : new int[] {1, 2, 4, 8, 16, 32, 60, 60}) {
            cooldown = Cooldown.after(cooldown, backoff, "test", now);
            now += seconds * SECOND;
            assertSame(cooldown, Cooldown.after(cooldown, backoff, "another fetcher", now - 1));
            assertFalse(cooldown.isActive(now));
            now += 60 * SECOND - 1;
        }
        assertEquals(1, Cooldown.after(cooldown, backoff, "test", now + 1).length().toSeconds());
    }

    @Test
    void cooldownIsConfigurable() {
        Backoff backoff =
                RelayConfig.cooldown(Map.of(RelayConfig.COOLDOWN_MS, "250", RelayConfig.COOLDOWN_MAX_MS, "600"));
        assertEquals("fallback with a 0.25 s cooldown: test", Cooldown.after(null, backoff, "test", 0).describe());
        assertEquals(500, backoff.delay(2).toMillis());
        assertEquals(600, backoff.delay(Integer.MAX_VALUE).toMillis());
    }

    @Test
    void invalidPropertiesAreRejectedIndividually() {
        Map<String, String> properties = Map.of(RelayConfig.COOLDOWN_MS, "0", "walbridge.relay.enabled", "true");
        assertThrows(ConfigException.class, () -> RelayConfig.cooldown(properties));
        assertThrows(ConfigException.class, () -> RelayConfig.checkKeys(properties));
        assertFalse(RelayConfig.isEnabled(properties));
    }

    @Test
    void theDirectLongPollIsShortOnlyWhileTheTwinIsBusy() {
        LongPoll poll = new LongPoll(0);
        poll.recordActivity(false, 0);
        assertEquals(500, poll.maxWaitMs(500, 0));
        poll.recordActivity(true, 0);
        assertEquals(5, poll.maxWaitMs(5, 0));
        assertEquals(10, poll.maxWaitMs(500, 0));
        assertEquals(20, poll.maxWaitMs(500, 20 * MS));
        assertEquals(50, poll.maxWaitMs(500, 499 * MS));
        assertEquals(500, poll.maxWaitMs(500, 500 * MS));
    }

    private boolean moves(FetcherThread source, String topic, int partition, boolean atHighWatermark) {
        return PartitionMover.misplaced(routing, source)
                .shouldMove(new TopicPartition(topic, partition), atHighWatermark);
    }
}
