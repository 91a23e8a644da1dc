// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.selector;

import static io.walbridge.agent.selector.FakeBroker.LEFT_TO_KAFKA;
import static io.walbridge.agent.selector.FakeBroker.SERVED;
import static io.walbridge.proto.v1.SelectorReason.SELECTOR_REASON_BEHIND;
import static io.walbridge.proto.v1.SelectorReason.SELECTOR_REASON_COMPACTED;
import static io.walbridge.proto.v1.SelectorReason.SELECTOR_REASON_NOT_IN_ISR;
import static org.junit.jupiter.api.Assertions.assertEquals;

import io.walbridge.agent.zones.Zones;
import org.apache.kafka.common.message.FetchResponseData.PartitionData;
import org.apache.kafka.common.protocol.Errors;
import org.junit.jupiter.api.AutoClose;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.junit.jupiter.params.provider.ValueSource;

import java.time.Duration;
import java.util.List;
import java.util.Map;

/** Tests the follower's side of the selector. Each test starts with a consumer that the follower has served once. */
class SendBackTest {
    private static final int LEADER = 2;
    private static final String RACK_AWARE = "org.apache.kafka.common.replica.RackAwareReplicaSelector";

    @AutoClose
    private FakeBroker broker;
    private FakeBroker.Consumer consumer;

    @BeforeEach
    void follow() throws Throwable {
        follow(Map.of());
    }

    private void follow(Map<String, String> properties) throws Throwable {
        broker = new FakeBroker(LEADER, properties);
        consumer = broker.consumer();
        assertEquals(SERVED, consumer.fetch());
    }

    @Test
    void sendsBackWhenItHasLeftTheIsr() throws Throwable {
        broker.isr = new int[] {2, 3};
        assertEquals(LEADER, consumer.fetch());
        assertEquals(List.of(SELECTOR_REASON_NOT_IN_ISR), broker.reasons());
    }

    @ParameterizedTest
    @CsvSource({"9000, 14500", "30000, 35500"})
    void keepsItsConsumersForAsLongAsAFailoverTakes(String sessionTimeoutMs, long limitMs) throws Throwable {
        follow(Map.of("broker.session.timeout.ms", sessionTimeoutMs));
        broker.advance(Duration.ofMillis(limitMs));
        assertEquals(SERVED, consumer.fetch());
        broker.advance(Duration.ofMillis(1));
        assertEquals(LEADER, consumer.fetch());
        assertEquals(List.of(SELECTOR_REASON_BEHIND), broker.reasons());
    }

    @Test
    void aNewLeaderEpochStartsWithoutStaleness() throws Throwable {
        broker.advance(Duration.ofMinutes(1));
        broker.leaderEpoch++;
        assertEquals(SERVED, consumer.fetch());
        assertEquals(SERVED, consumer.fetch());
    }

    @ParameterizedTest
    @CsvSource({"9, 2", "10, -1", "100, -1", "101, 2"})
    void sendsBackAConsumerWhoseOffsetItLacks(long offset, int choice) throws Throwable {
        consumer.offset = offset;
        assertEquals(choice, consumer.fetch());
    }

    @ParameterizedTest
    @CsvSource({
        "walbridge.selector.enable,          false,           SELECTOR_REASON_DISABLED",
        "walbridge.selector.exclude.topics,  orders,          SELECTOR_REASON_EXCLUDED",
        "walbridge.selector.exclude.clients, billing,         SELECTOR_REASON_EXCLUDED",
        "walbridge.subnets,                  127.0.0.0/8=c,   SELECTOR_REASON_OTHER_ZONE",
        "walbridge.selector.libraries,       apache-kafka-java:9, SELECTOR_REASON_UNKNOWN_LIBRARY",
    })
    void everyOffSwitchReachesARunningConsumer(String key, String value, String reason) throws Throwable {
        broker.reconfigure(Map.of(key, value));
        assertEquals(LEADER, consumer.fetch());
        assertEquals("[" + reason + "]", broker.reasons().toString());
    }

    @Test
    void sendsBackARemovedLibraryOnANewConnection() throws Throwable {
        broker.reconfigure(Map.of(SelectorConfig.LIBRARIES, "my-service"));
        broker.reconfigure(Map.of());
        assertEquals(LEADER, broker.consumer().withLibrary("my-service", "1").fetch());
    }

    @Test
    void sendsBackWhenTheTopicBecomesCompacted() throws Throwable {
        broker.cleanupPolicy = "compact";
        assertEquals(LEADER, consumer.fetch());
        assertEquals(List.of(SELECTOR_REASON_COMPACTED), broker.reasons());
    }

    @Test
    void neverMovesAConsumerOfACompactedTopicThatKafkaMayHaveRedirected() throws Throwable {
        follow(Map.of("replica.selector.class", RACK_AWARE));
        broker.cleanupPolicy = "compact";
        broker.isr = new int[] {2, 3};
        assertEquals(LEFT_TO_KAFKA, broker.consumer().withRack("a").fetch());
        assertEquals(LEADER, consumer.fetch(), "Kafka's class redirects no consumer without a rack");

        follow(Map.of("replica.selector.class", "com.example.BySubnet"));
        broker.cleanupPolicy = "compact";
        assertEquals(LEFT_TO_KAFKA, consumer.fetch());
    }

    @Test
    void givesNoPreferredReplicaToAnUnknownLibrary() throws Throwable {
        broker.isr = new int[] {2, 3};
        FakeBroker.Consumer unknown = broker.consumer().withLibrary("kgo", "1.22.3");
        assertEquals(LEFT_TO_KAFKA, unknown.fetch());
        assertEquals(Errors.NOT_LEADER_OR_FOLLOWER.code(), respond(unknown, Errors.NOT_LEADER_OR_FOLLOWER).errorCode());
    }

    @Test
    void doesNotApplyItsSettingsToTheFirstFetchOfALeaderEpoch() throws Throwable {
        broker.reconfigure(Map.of(Zones.SELECTOR, "false"));
        broker.leaderEpoch++;
        assertEquals(SERVED, consumer.fetch());
        assertEquals(LEADER, consumer.fetch());
    }

    @ParameterizedTest
    @ValueSource(ints = {Replicas.NONE, FakeBroker.ID})
    void keepsItsConsumersUnlessAnotherBrokerLeads(int leader) throws Throwable {
        broker.leader = leader;
        assertEquals(Errors.OFFSET_OUT_OF_RANGE.code(), respond(consumer, Errors.OFFSET_OUT_OF_RANGE).errorCode());
        assertEquals(List.of(), broker.reasons());
    }

    @Test
    void repeatsAnUrgentAttemptEverySecond() throws Throwable {
        broker.isr = new int[] {2, 3};
        assertEquals(10, attemptsInTenSeconds());
    }

    @Test
    void repeatsAnyOtherAttemptLessAndLessOften() throws Throwable {
        broker.reconfigure(Map.of(Zones.SELECTOR, "false"));
        assertEquals(4, attemptsInTenSeconds());
    }

    private int attemptsInTenSeconds() throws Throwable {
        int attempts = 0;
        for (int fetch = 0; fetch < 100; fetch++) {
            if (consumer.fetch() == LEADER) {
                attempts++;
            }
            broker.advance(Duration.ofMillis(100));
        }
        return attempts;
    }

    @ParameterizedTest
    @ValueSource(strings = {"NOT_LEADER_OR_FOLLOWER", "OFFSET_OUT_OF_RANGE"})
    void replacesAnErrorWithARedirectOnceASecond(Errors error) throws Throwable {
        assertEquals(new PartitionData().setPreferredReadReplica(LEADER), respond(consumer, error));
        assertEquals(error.code(), respond(consumer, error).errorCode());
    }

    @Test
    void keepsOtherErrors() throws Throwable {
        assertEquals(Errors.FENCED_LEADER_EPOCH.code(), respond(consumer, Errors.FENCED_LEADER_EPOCH).errorCode());
    }

    @Test
    void keepsTheErrorsOfAPartitionThatItHasNotServed() throws Throwable {
        PartitionData data = new PartitionData().setPartitionIndex(1).setErrorCode(Errors.NOT_LEADER_OR_FOLLOWER.code());
        broker.selector.beforeResponse(consumer.request(), FakeBroker.response(data));
        assertEquals(Errors.NOT_LEADER_OR_FOLLOWER.code(), data.errorCode());
    }

    /** Returns what a consumer receives for a partition for which Kafka returns an error, with a hint about the leader. */
    private PartitionData respond(FakeBroker.Consumer recipient, Errors error) throws Throwable {
        PartitionData data = new PartitionData().setErrorCode(error.code());
        data.currentLeader().setLeaderId(LEADER);
        broker.selector.beforeResponse(recipient.request(), FakeBroker.response(data));
        return data;
    }
}
