// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.relay;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.walbridge.agent.broker.TopicRules;
import io.walbridge.proto.v1.RelayedTopic;
import io.walbridge.proto.v1.TopicRule;
import io.walbridge.proto.v1.TopicTraffic;
import io.walbridge.shim.ProtoMapping;
import org.apache.kafka.common.Uuid;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;

import java.util.List;
import java.util.Map;
import java.util.Set;

/** The leader's routing decisions. */
class LeaderRoutesTest {
    private static final Uuid ID = new Uuid(1, 2);

    private static TopicTraffic.Builder topic(TopicRule rule, int... followers) {
        var topic = TopicTraffic.newBuilder().setName("t").setTopicId(ProtoMapping.bytes(ID)).setRule(rule);
        for (int follower : followers) {
            topic.addFollowersBuilder().setBrokerId(follower);
        }
        return topic;
    }

    @ParameterizedTest
    @CsvSource({
        "orders,,false", "orders,true,true", "logs-a,,true", "logs-a,auto,true", "logs-a,false,false",
        "logs-a,perhaps,false", "__consumer_offsets,true,false",
    })
    void relaysExactlyTheSelectedTopicsAtAnyRate(String name, String setting, boolean isRelayed) {
        TopicRule rule = new TopicSelector(Map.of(TopicRules.TOPICS, "logs-.*,__.*")).resolve(name, setting);
        for (long bytes : new long[] {0, 1L << 40}) {
            var routes = LeaderRoutes.decide(List.of(topic(rule, 2).setBytes(bytes).build()), Set.of(2));
            assertEquals(isRelayed, routes.topics().containsKey(ID));
            assertEquals(isRelayed, routes.byFollower().containsKey(2));
        }
    }

    @Test
    void relaysNothingWithAnInvalidProperty() {
        String key = "walbridge.relay.topics";
        TopicSelector selector = new TopicSelector(Map.of(key, "a(b"));
        String error = selector.description().getError();
        assertTrue(error.contains(key) && error.contains("regular expression"), error);
        assertTrue(RelayConfig.DEFINITION.names().contains(key), "Kafka must report the correction");
        TopicTraffic selected = topic(selector.resolve("t", "true"), 2).build();
        assertEquals(LeaderRoutes.NONE, LeaderRoutes.decide(List.of(selected), Set.of(2)));
    }

    @Test
    void readersAreInAnotherRackAndHaveTheRelayEnabled() {
        Map<Integer, String> racks = Map.of(1, "a", 2, "b", 3, "a", 4, "", 5, "c");
        assertEquals(Set.of(2), LeaderRoutes.readers(Set.of(2, 3, 4, 6), racks, 1));
        assertEquals(Set.of(), LeaderRoutes.readers(Set.of(1, 2), racks, 4), "the leader has no rack");
    }

    @Test
    void aTopicWithoutAReaderIsDirect() {
        TopicTraffic selected = topic(TopicRule.TOPIC_RULE_LISTED, 3).build();
        assertEquals(LeaderRoutes.NONE, LeaderRoutes.decide(List.of(selected), Set.of(2)));
    }

    @Test
    void eachReaderReceivesItsOwnLaggingPartitions() {
        TopicTraffic.Builder selected = topic(TopicRule.TOPIC_RULE_LISTED, 2, 3, 4).addLeaderChangePartitions(7);
        selected.getFollowersBuilder(0).addLaggingPartitions(5);
        LeaderRoutes routes = LeaderRoutes.decide(List.of(selected.build()), Set.of(2, 3));

        RelayedTopic route = RelayedTopic.newBuilder().setName("t").addDirectPartitions(7).build();
        assertEquals(Set.of(2, 3), routes.byFollower().keySet());
        assertEquals(List.of(route.toBuilder().addLaggingPartitions(5).build()), routes.byFollower().get(2).getTopicsList());
        assertEquals(List.of(route), routes.byFollower().get(3).getTopicsList());
        assertEquals(Map.of(ID, Set.of(7)), routes.directPartitions());
        assertEquals(Set.of("t"), routes.names());
    }
}
