// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.upload;

import io.walbridge.agent.kafka.TopicRules;
import io.walbridge.agent.kafka.TopicRules.Rule;

import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.regex.Pattern;

/** Which topics go to the WAL: those whose whole name one of the expressions matches, and that are not excluded or refused. */
final class TopicSelection {
    private final List<Pattern> topics;
    private final TopicRules rules;

    TopicSelection(List<Pattern> topics) {
        this(topics, new TopicRules(Map.of()));
    }

    TopicSelection(List<Pattern> topics, TopicRules rules) {
        this.topics = List.copyOf(topics);
        this.rules = rules;
    }

    /** Whether the topic's configuration or the broker's exclude patterns keep it out of object storage. */
    boolean excludes(String topic, Map<?, ?> topicConfig) {
        Rule rule = rules.resolve(topic, topicConfig.get(TopicRules.TOPIC_KEY));
        return rule == Rule.TOPIC_DISABLED || rule == Rule.EXCLUDED;
    }

    boolean matches(String topic) {
        return topics.stream().anyMatch(pattern -> pattern.matcher(topic).matches());
    }

    /** Why a topic that matches is refused all the same; empty where it is taken. */
    static Optional<String> refusal(String topic, boolean compacted) {
        if (topic.startsWith("__")) {
            return Optional.of("it is an internal topic");
        }
        if (compacted) {
            return Optional.of("it is compacted, and a compacted log cannot be restored from a bounded WAL");
        }
        return Optional.empty();
    }
}
