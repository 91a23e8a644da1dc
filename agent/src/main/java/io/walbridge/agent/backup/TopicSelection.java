// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.backup;

import io.walbridge.agent.broker.KafkaTopics;
import io.walbridge.agent.broker.TopicPatterns;

import java.util.List;
import java.util.regex.Pattern;

/** Selects the topics to back up: those that match a pattern. */
final class TopicSelection {
    private final TopicPatterns topics;

    TopicSelection(List<Pattern> topics) {
        this.topics = new TopicPatterns(topics);
    }

    /** No pattern selects Kafka's own topics, so that a pattern for all topics raises no alert about them. */
    boolean matches(String topic) {
        return !KafkaTopics.contains(topic) && topics.matches(topic);
    }
}
