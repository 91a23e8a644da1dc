// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.relay;

import io.walbridge.agent.broker.TopicRules;
import io.walbridge.agent.relay.hooks.LeaderTraffic;
import io.walbridge.proto.v1.RoutingConfig;
import io.walbridge.proto.v1.TopicRule;
import org.apache.kafka.common.config.ConfigException;

import java.util.Map;
import java.util.Objects;

/** Determines from the broker's properties and a topic's own setting whether the operator has selected the topic. Immutable. */
final class TopicSelector implements LeaderTraffic.Rules {
    /** Null if the properties are invalid. */
    private final TopicRules rules;
    private final RoutingConfig description;

    /** If a property is invalid, the operator's choice is unknown, and so no topic is selected. */
    TopicSelector(Map<String, ?> properties) {
        String topicList = Objects.toString(properties.get(TopicRules.TOPICS), "");
        RoutingConfig.Builder config = RoutingConfig.newBuilder().setTopics(topicList);
        TopicRules parsed = null;
        try {
            parsed = new TopicRules(properties);
        } catch (ConfigException e) {
            config.setError(e.getMessage());
        }
        rules = parsed;
        description = config.build();
    }

    @Override
    public TopicRule resolve(String topic, Object setting) {
        if (rules == null) {
            return TopicRule.TOPIC_RULE_UNSPECIFIED;
        }
        // The constants of the protobuf enum are those of TopicRules, with a prefix.
        return TopicRule.valueOf("TOPIC_RULE_" + rules.resolve(topic, setting));
    }

    /** Returns the broker's properties as the status shows them, with an error if they are invalid. */
    RoutingConfig description() {
        return description;
    }
}
