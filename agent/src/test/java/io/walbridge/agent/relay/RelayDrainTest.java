// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.relay;

import static org.junit.jupiter.api.Assertions.assertTrue;

import io.walbridge.agent.broker.FakeBroker;
import io.walbridge.agent.broker.FakeBroker.FakePartition;
import io.walbridge.agent.hook.Stubs;
import io.walbridge.agent.ledger.Ledger;
import io.walbridge.agent.relay.hooks.FollowerFetches.FetcherId;
import io.walbridge.agent.relay.hooks.FollowerFetches.Position;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.parallel.Execution;
import org.junit.jupiter.api.parallel.ExecutionMode;

import java.time.Duration;
import java.util.Map;
import java.util.Random;
import java.util.Set;
import java.util.concurrent.Semaphore;

/** A controlled shutdown waits until every follower fetches directly and has caught up. Here, one of the two never happens. */
@Execution(ExecutionMode.CONCURRENT)
class RelayDrainTest {
    private static final Duration DRAIN_TIMEOUT = Duration.ofSeconds(2);
    private static final Duration READER_TIMEOUT = Duration.ofMillis(2500);

    private final FakeBroker broker = new FakeBroker();
    private final FakePartition partition = broker.create("t", 0);
    private final Followers followers = new Followers(new UploadIndex(new FakeStorage(), READER_TIMEOUT, () -> 0),
            new Ledger(() -> 0), READER_TIMEOUT, Duration.ofSeconds(30), () -> 0);
    private Relay relay;

    /** The relay's constructor needs a running broker, so this sets only the fields that a drain uses. */
    @BeforeEach
    void lead() throws ReflectiveOperationException {
        partition.lead(1);
        partition.replicate();
        LeaderRoutes routes = new LeaderRoutes(Map.of(partition.id().topicId(), new LeaderRoutes.Topic("t", Set.of())), Map.of());
        Object router = Stubs.withFields(Router.class, Map.of("applied", routes, "wakeup", new Semaphore(0)));
        relay = (Relay) Stubs.withFields(Relay.class, Map.of("router", router, "followers", followers, "broker", broker));
    }

    /** The follower has caught up, but the next record could still be withheld from it. */
    @Test
    void waitsForAFollowerThatStillAcceptsPointers() throws InterruptedException {
        Position logEnd = new Position(partition.id().topicId(), 0, 1, partition.end());
        followers.offer(new FetcherId(2, "fetcher"), new Object(), true, 1000, logEnd, logEnd::offset);
        assertDrainTimesOut();
    }

    @Test
    void waitsForAFollowerThatLacksRecords() throws InterruptedException {
        partition.holdsHighWatermark = true; // The follower would do that.
        partition.append(new Random(1), 100);
        assertDrainTimesOut();
    }

    private void assertDrainTimesOut() throws InterruptedException {
        long start = System.nanoTime();
        relay.drain();
        assertTrue(System.nanoTime() - start >= DRAIN_TIMEOUT.toNanos(), "the drain ended early");
    }
}
