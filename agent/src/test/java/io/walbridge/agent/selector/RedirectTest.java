// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.selector;

import static io.walbridge.agent.selector.FakeBroker.LEFT_TO_KAFKA;
import static io.walbridge.agent.selector.FakeBroker.SERVED;
import static io.walbridge.proto.v1.SelectorReason.SELECTOR_REASON_COMPACTED;
import static io.walbridge.proto.v1.SelectorReason.SELECTOR_REASON_FOLLOWER_WITHOUT_SELECTOR;
import static io.walbridge.proto.v1.SelectorReason.SELECTOR_REASON_IGNORES_REDIRECTS;
import static io.walbridge.proto.v1.SelectorReason.SELECTOR_REASON_NO_REPLICA_IN_ZONE;
import static io.walbridge.proto.v1.SelectorReason.SELECTOR_REASON_UNKNOWN_LIBRARY;
import static org.junit.jupiter.api.Assertions.assertEquals;

import io.walbridge.agent.zones.Zones;
import org.apache.kafka.common.IsolationLevel;
import org.junit.jupiter.api.AutoClose;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.junit.jupiter.params.provider.ValueSource;

import java.time.Duration;
import java.util.List;
import java.util.Map;

/** Tests the leader's side of the selector. */
class RedirectTest {
    @AutoClose
    private FakeBroker broker;

    @BeforeEach
    void lead() throws Throwable {
        broker = new FakeBroker(FakeBroker.ID, Map.of());
        broker.followerFetches(2, /* runsSelector= */ true);
    }

    @Test
    void redirectsOnlyToAFollowerInTheConsumersZoneThatHasItsListener() throws Throwable {
        assertEquals(2, broker.consumer().withRack("b").fetch());
        assertEquals(SERVED, broker.consumer().withRack("a").fetch());
        assertEquals(SERVED, broker.consumer().withRack("d").fetch());

        FakeBroker.Consumer consumer = broker.consumer().withRack("c");
        assertEquals(SERVED, consumer.fetchAfterHold(), "the consumer could not connect to broker 3");
        consumer.listener = FakeBroker.INTERNAL;
        assertEquals(3, consumer.fetchAfterHold());
    }

    @Test
    void reportsAMisspelledZoneOfASubnet() throws Throwable {
        broker.reconfigure(Map.of(Zones.SUBNETS, "127.0.0.0/8=B"));
        assertEquals(SERVED, broker.consumer().fetchAfterHold());
        assertEquals(List.of(SELECTOR_REASON_NO_REPLICA_IN_ZONE), broker.reasons());
        assertEquals("B", broker.selector.status().getEvents(0).getZone());
    }

    @Test
    void reportsAMisspelledRack() throws Throwable {
        assertEquals(SERVED, broker.consumer().withRack("zone_b").fetch());
        assertEquals(List.of(SELECTOR_REASON_NO_REPLICA_IN_ZONE), broker.reasons());
        assertEquals("zone_b", broker.selector.status().getEvents(0).getZone());
    }

    @Test
    void servesAConsumerWhoseZoneIsUnknown() throws Throwable {
        broker.reconfigure(Map.of(Zones.SUBNETS, ""));
        assertEquals(SERVED, broker.consumer().fetchAfterHold());
    }

    @Test
    void servesAConsumerInItsOwnZoneAlthoughAFollowerIsThereToo() throws Throwable {
        broker.reconfigure(Map.of(Zones.RACKS, "a=b"));
        assertEquals(SERVED, broker.consumer().fetchAfterHold());
    }

    @Test
    void leavesTheChoiceToKafkaWhileItIsDisabledOrDoesNotApply() throws Throwable {
        List<Map<String, String>> exclusions = List.of(
                Map.of(Zones.SELECTOR, "false"),
                Map.of(SelectorConfig.TOPICS, "other"),
                Map.of(SelectorConfig.EXCLUDED_TOPICS, FakeBroker.NAME.topic()),
                Map.of(SelectorConfig.CLIENTS, "other"),
                Map.of(SelectorConfig.EXCLUDED_CLIENTS, "billing"));
        for (Map<String, String> exclusion : exclusions) {
            FakeBroker.Consumer consumer = broker.consumer().withRack("b");
            broker.reconfigure(exclusion);
            assertEquals(LEFT_TO_KAFKA, consumer.fetch(), exclusion.toString());
            broker.reconfigure(Map.of());
            assertEquals(2, consumer.fetch(), "after " + exclusion);
        }
    }

    @ParameterizedTest
    @ValueSource(strings = {"compact", "compact,delete", "delete, compact"})
    void leavesCompactedTopicsToKafka(String policy) throws Throwable {
        broker.cleanupPolicy = policy;
        assertEquals(LEFT_TO_KAFKA, broker.consumer().withRack("a").fetch());
        assertEquals(List.of(), broker.reasons(), "a consumer in the leader's zone loses nothing");
        assertEquals(LEFT_TO_KAFKA, broker.consumer().fetchAfterHold());
        assertEquals(LEFT_TO_KAFKA, broker.consumer().withRack("b").fetch());
        assertEquals(List.of(SELECTOR_REASON_COMPACTED), broker.reasons());
    }

    @Test
    void aConsumerWithoutARackFirstMakesProgressOnTheLeader() throws Throwable {
        FakeBroker.Consumer consumer = broker.consumer();
        assertEquals(SERVED, consumer.fetch());
        broker.advance(RedirectBackoff.MIN_HOLD);
        assertEquals(2, consumer.fetch());
    }

    @Test
    void anUnknownLibraryNeedsARackOrTheOperatorsConsent() throws Throwable {
        FakeBroker.Consumer renamed = broker.consumer().withLibrary("ClickHouse", "25.8.1");
        assertEquals(SERVED, renamed.fetchAfterHold());
        assertEquals(List.of(SELECTOR_REASON_UNKNOWN_LIBRARY), broker.reasons());
        assertEquals(2, broker.consumer().withLibrary("ClickHouse", "25.8.1").withRack("b").fetch());

        broker.reconfigure(Map.of(SelectorConfig.LIBRARIES, "ClickHouse:25.8"));
        assertEquals(2, renamed.fetchAfterHold());
    }

    @Test
    void aConsumerWithoutARackNeedsAFollowerThatRunsTheSelector() throws Throwable {
        broker.followerFetches(2, /* runsSelector= */ false);
        FakeBroker.Consumer consumer = broker.consumer();
        assertEquals(SERVED, consumer.fetchAfterHold());
        assertEquals(List.of(SELECTOR_REASON_FOLLOWER_WITHOUT_SELECTOR), broker.reasons());
        assertEquals(2, broker.consumer().withRack("b").fetch());

        broker.followerFetches(2, /* runsSelector= */ true);
        assertEquals(2, consumer.fetchAfterHold());
    }

    @Test
    void prefersAFollowerThatRunsTheSelectorAndThenTheMostAdvanced() throws Throwable {
        broker.followers.put(4, new Follower(4, true, Duration.ZERO, 10, 101));
        assertEquals(2, broker.consumer().fetchAfterHold());
        broker.followerFetches(4, /* runsSelector= */ true);
        assertEquals(4, broker.consumer().fetchAfterHold());
        broker.followers.put(4, new Follower(4, true, Duration.ZERO, 10, 99));
        assertEquals(2, broker.consumer().fetchAfterHold());
    }

    @ParameterizedTest
    @CsvSource({"9, -1", "10, 2", "100, 2", "101, -1"})
    void theFollowerMustHaveTheOffset(long offset, int choice) throws Throwable {
        FakeBroker.Consumer consumer = broker.consumer().withRack("b");
        consumer.offset = offset;
        assertEquals(choice, consumer.fetch());
    }

    @Test
    void theFollowerMustBeInTheIsr() throws Throwable {
        broker.isr = new int[] {1, 3};
        assertEquals(SERVED, broker.consumer().withRack("b").fetch());
    }

    @Test
    void aFollowerThatLaggedMustStayHealthyBeforeItsConsumersReturn() throws Throwable {
        FakeBroker.Consumer consumer = broker.consumer().withRack("b");
        Follower healthy = broker.followers.put(2, new Follower(2, true, Duration.ofMillis(2_001), 10, 100));
        assertEquals(SERVED, consumer.fetch());

        broker.followers.put(2, healthy);
        broker.advance(Duration.ofSeconds(9));
        assertEquals(SERVED, consumer.fetch());
        broker.advance(Duration.ofSeconds(1));
        assertEquals(2, consumer.fetch());
    }

    @Test
    void aConsumerThatCannotFollowRedirectsIsServedBetweenThem() throws Throwable {
        FakeBroker.Consumer consumer = broker.consumer();
        int redirects = 0;
        for (int fetch = 0; fetch < 600; fetch++) {
            if (consumer.fetch() != SERVED) {
                redirects++;
            }
            broker.advance(Duration.ofMillis(100));
        }
        assertEquals(5, redirects, "the hold doubles from 1 s, so a minute has five attempts");
        assertEquals(List.of(SELECTOR_REASON_IGNORES_REDIRECTS), broker.reasons());
    }

    @Test
    void aConsumerThatStarvedOnAFollowerIsServedForTenTimesAsLong() throws Throwable {
        FakeBroker.Consumer consumer = broker.consumer();
        assertEquals(2, consumer.fetchAfterHold());
        broker.advance(Duration.ofSeconds(5));
        assertEquals(SERVED, consumer.fetch());
        broker.advance(Duration.ofSeconds(49));
        assertEquals(SERVED, consumer.fetch());
        broker.advance(Duration.ofSeconds(1));
        assertEquals(2, consumer.fetch());
    }

    @ParameterizedTest
    @CsvSource({"READ_UNCOMMITTED, 90, 2", "READ_UNCOMMITTED, 89, -1", "READ_COMMITTED, 80, 2", "READ_COMMITTED, 79, -1"})
    void aConsumerThatHadNothingToReadHasNotStarved(IsolationLevel isolation, long offset, int choice) throws Throwable {
        FakeBroker.Consumer consumer = broker.consumer();
        consumer.isolation = isolation;
        consumer.offset = offset;
        assertEquals(2, consumer.fetchAfterHold());
        assertEquals(List.of(), broker.reasons());
        broker.advance(Duration.ofSeconds(5));
        assertEquals(choice, consumer.fetchAfterHold());
    }

    @Test
    void aFetchThatHasWaitedIsNotRedirected() throws Throwable {
        broker.selector.startRead(/* isFromPurgatory= */ true);
        assertEquals("None", broker.selector.select(broker.partition, 50).toString());
        broker.reconfigure(Map.of(Zones.SELECTOR, "false"));
        assertEquals(null, broker.selector.select(broker.partition, 50));
    }

    @Test
    void aThreadForgetsItsConsumerAfterTheRead() throws Throwable {
        assertEquals(2, broker.consumer().withRack("b").fetch());
        broker.advance(Duration.ofMinutes(10));
        assertEquals("None", broker.selector.select(broker.partition, 60).toString());
    }
}
