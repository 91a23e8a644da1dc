// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.relay;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertNotNull;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertSame;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.walbridge.agent.broker.TaggedField;
import io.walbridge.agent.relay.hooks.FetchPath;
import io.walbridge.agent.relay.hooks.FetcherPool.FetcherThread;
import io.walbridge.agent.worker.Backoff;
import io.walbridge.proto.v1.RelayedTopic;
import io.walbridge.proto.v1.Routes;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.config.ConfigException;
import org.apache.kafka.common.message.FetchRequestData;
import org.apache.kafka.common.requests.FetchRequest;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;

import java.util.Map;

/** The follower's routing decisions. Leader 2 relays the topic "bulk", whose partition 1 lags and 2 is direct. */
class RoutingTest {
    private static final long MS = 1_000_000;
    private static final long SECOND = 1000 * MS;
    private static final FetcherThread DIRECT = new FetcherThread(null, 2, 0);
    private static final FetcherThread RELAYED = new FetcherThread(null, 2, -1);

    private Storage.Failure storageFailure;
    private final RoutingTable routing = new RoutingTable(() -> storageFailure, () -> { }, () -> 0);

    @BeforeEach
    void receiveRoutes() {
        routing.setEnabled(true);
        routing.update(2, Routes.newBuilder()
                .addTopics(RelayedTopic.newBuilder().setName("bulk").addLaggingPartitions(1).addLaggingPartitions(2)
                        .addDirectPartitions(2)).build(), 7);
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
        assertFalse(moves(DIRECT, "bulk", 2, true));
        assertTrue(moves(RELAYED, "bulk", 2, true));
        assertEquals("", routing.state(2).getReason());
    }

    @Test
    void disablingTheRelayMakesEveryPartitionDirect() {
        routing.setEnabled(false);
        assertTrue(moves(RELAYED, "bulk", 0, true));
        assertFalse(moves(DIRECT, "bulk", 0, true));
    }

    @Test
    void aFetchIsTaggedOnlyWhileTheRelayIsEnabled() throws InterruptedException {
        assertNotNull(TaggedField.get(sendFetch()));
        routing.setEnabled(false);
        assertNull(TaggedField.get(sendFetch()));
    }

    /** Returns a request as a replica fetcher would send it. */
    private FetchRequestData sendFetch() throws InterruptedException {
        var fetchers = new LocalFetchers(routing, new FakeStorage(), null, null, null, null, null, System::nanoTime);
        var request = new FetchRequest(new FetchRequestData(), FetchPath.MIN_VERSION);
        Thread fetcher = new Thread(() -> fetchers.beforeFetch(request), "ReplicaFetcherThread-0-2");
        fetcher.start();
        fetcher.join();
        return request.data();
    }

    @Test
    void aLaggingRelayedPartitionMakesItsLeaderDirect() {
        assertTrue(moves(RELAYED, "bulk", 1, true));
        assertEquals("fallback with a 1 s cooldown: partition bulk-1 is lagging", routing.state(2).getDetail());
        assertTrue(moves(RELAYED, "bulk", 0, true));
    }

    @Test
    void aFollowerBehindANatGatewayFetchesDirectlyAndReportsTheReason() {
        storageFailure = new Storage.Failure(Reasons.NAT_ROUTE, "test");
        assertTrue(moves(RELAYED, "bulk", 0, true));
        assertEquals(Reasons.NAT_ROUTE, routing.state(1).getReason());
    }

    @Test
    void aRouteCheckIsNotReportedAsAMissingDaemon() {
        storageFailure = new Storage.Failure(Reasons.ROUTE_CHECK, "test");
        assertTrue(moves(RELAYED, "bulk", 0, true));
        assertEquals(Reasons.ROUTE_CHECK, routing.state(1).getReason());
    }

    /** The leader does not resend unchanged routes. */
    @Test
    void routesSurviveAMissedHeartbeat() {
        storageFailure = Storage.Failure.unavailable("test");
        assertTrue(moves(RELAYED, "bulk", 0, true));
        storageFailure = null;
        assertTrue(moves(DIRECT, "bulk", 0, true));
    }

    @Test
    void theCooldownDoublesAndResetsAfterAHealthyMinute() {
        long now = -5 * SECOND; // System.nanoTime may be negative.
        Backoff backoff = RelayConfig.cooldown(Map.of());
        Cooldown cooldown = null;
        for (int seconds : new int[] {1, 2, 4, 8, 16, 32, 60, 60}) {
            cooldown = Cooldown.after(cooldown, backoff, Reasons.SLOW, "test", now);
            now += seconds * SECOND;
            assertSame(cooldown, Cooldown.after(cooldown, backoff, Reasons.SLOW, "another fetcher", now - 1));
            assertFalse(cooldown.isActive(now));
            now += 60 * SECOND - 1;
        }
        assertEquals(1, Cooldown.after(cooldown, backoff, Reasons.SLOW, "test", now + 1).length().toSeconds());
    }

    @Test
    void cooldownIsConfigurable() {
        Backoff backoff = RelayConfig.cooldown(Map.of(RelayConfig.COOLDOWN_MAX_MS, "250"));
        assertEquals("fallback with a 0.25 s cooldown: test",
                Cooldown.after(null, backoff, Reasons.SLOW, "test", 0).describe());
        assertEquals(250, backoff.delay(Integer.MAX_VALUE).toMillis());
    }

    @Test
    void invalidPropertiesAreRejectedIndividually() {
        Map<String, String> properties = Map.of(RelayConfig.COOLDOWN_MAX_MS, "0");
        assertThrows(ConfigException.class, () -> RelayConfig.cooldown(properties));
        assertFalse(RelayConfig.isEnabled(properties));
    }

    @Test
    void theDirectLongPollIsShortOnlyWhileTheTwinIsBusy() {
        LongPoll poll = new LongPoll(0);
        assertEquals(500, poll.maxWaitMs(500, 0));
        poll.recordRelayedActivity(0);
        assertEquals(5, poll.maxWaitMs(5, 0));
        assertEquals(50, poll.maxWaitMs(500, 0));
        assertEquals(50, poll.maxWaitMs(500, 499 * MS));
        assertEquals(500, poll.maxWaitMs(500, 500 * MS));
    }

    private boolean moves(FetcherThread source, String topic, int partition, boolean atHighWatermark) {
        return PartitionMover.misplaced(routing, source)
                .shouldMove(new TopicPartition(topic, partition), atHighWatermark);
    }
}
