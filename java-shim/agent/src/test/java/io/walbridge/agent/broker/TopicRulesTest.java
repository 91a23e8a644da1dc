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
        "logs-a,' FALSE ',TOPIC_DISABLED", "logs-a,no,TOPIC_DISABLED", "logs-a,,INCLUDED", "my-logs-a,,NONE",
        "logs-pii,,EXCLUDED", "logs-pii,auto,EXCLUDED", "logs-pii,true,TOPIC_ENABLED",
        "__consumer_offsets,true,INTERNAL",
    })
    void resolvesInOrderOfPrecedence(String topic, String setting, TopicRules.Rule expected) {
        TopicRules rules = new TopicRules(Map.of(TopicRules.INCLUDE, "__.*, logs-.*", TopicRules.EXCLUDE, ".*-pii"));
        assertEquals(expected, rules.resolve(topic, setting));
    }

    @ParameterizedTest
    @CsvSource({"[.*-pii]", "' [other, [a-z]-pii] '", "[a-z]-pi[a-z]"})
    void acceptsTheListSyntaxOfKafkaConfigs(String exclude) {
        assertEquals(TopicRules.Rule.EXCLUDED,
                new TopicRules(Map.of(TopicRules.EXCLUDE, exclude)).resolve("x-pii", null));
    }

    @Test
    void errorsNameTheKeyAndTheValidValues() {
        assertTrue(assertThrows(ConfigException.class, () -> new TopicRules(Map.of(TopicRules.EXCLUDE, "*-pii")))
                .getMessage().contains("walbridge.topics.exclude: Expected a regular expression"));
        assertTrue(assertThrows(ConfigException.class, () -> TopicRules.parseSetting("no"))
                .getMessage().contains("remote.wal.storage.enable: Expected true, false or auto"));
    }
}
