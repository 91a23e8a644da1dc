// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.broker;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import org.apache.kafka.common.config.ConfigException;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;

import java.util.Map;

class TopicRulesTest {
    @ParameterizedTest
    @CsvSource({
        "orders,,NONE", "orders,Auto,NONE", "orders,True,TOPIC_ENABLED", "logs-a,False,TOPIC_DISABLED",
        "logs-a,' FALSE ',TOPIC_DISABLED", "logs-a,no,TOPIC_DISABLED", "logs-a,,LISTED", "logs-a,auto,LISTED",
        "my-logs-a,,NONE", "__consumer_offsets,true,INTERNAL",
    })
    void resolvesInOrderOfPrecedence(String topic, String setting, TopicRules.Rule expected) {
        TopicRules rules = new TopicRules(Map.of(TopicRules.TOPICS, "__.*, logs-.*"));
        assertEquals(expected, rules.resolve(topic, setting));
    }

    @ParameterizedTest
    @CsvSource({"[.*-pii]", "' [other, [a-z]-pii] '", "[a-z]-pi[a-z]"})
    void acceptsTheListSyntaxOfKafkaConfigs(String topics) {
        assertEquals(TopicRules.Rule.LISTED,
                new TopicRules(Map.of(TopicRules.TOPICS, topics)).resolve("x-pii", null));
    }

    @Test
    void errorsNameTheKeyAndTheValidValues() {
        assertTrue(assertThrows(ConfigException.class, () -> new TopicRules(Map.of(TopicRules.TOPICS, "*-pii")))
                .getMessage().contains("walbridge.relay.topics: Expected a regular expression"));
        assertTrue(assertThrows(ConfigException.class, () -> TopicRules.parseSetting("no"))
                .getMessage().contains("remote.wal.storage.enable: Expected true, false or auto"));
    }
}
