// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.upload;

import io.walbridge.agent.broker.TopicRules;
import io.walbridge.agent.broker.TopicRules.Rule;

import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.regex.Pattern;

/** Selects the topics to upload: those that match a pattern and are neither excluded nor ineligible. */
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

    /** Returns why the topic cannot be uploaded, or empty if it can. */
    static Optional<String> ineligibilityReason(String topic, boolean compacted) {
        if (topic.startsWith("__")) {
            return Optional.of("it is an internal topic");
        }
        if (compacted) {
            return Optional.of("it is compacted, and a compacted log cannot be restored from a bounded WAL");
        }
        return Optional.empty();
    }
}
