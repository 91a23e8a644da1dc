// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.broker;

import org.apache.kafka.common.config.ConfigDef;
import org.apache.kafka.common.config.ConfigException;

import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.regex.Pattern;
import java.util.regex.PatternSyntaxException;

/**
 * Decides whether a topic is selected for the relay. Two settings can select it: the topic's own configuration, and the broker's
 * list of topics. The topic's configuration takes precedence. Thread-safe.
 */
public final class TopicRules {
    /** The topic configuration of KIP-1176: true, false, or {@link #AUTO}. */
    public static final String TOPIC_KEY = "remote.wal.storage.enable";
    /** The default of {@link #TOPIC_KEY}, which leaves the choice to {@link #TOPICS}. */
    public static final String AUTO = "auto";
    /** The broker property that selects topics: comma-separated regular expressions that match whole names. */
    public static final String TOPICS = "walbridge.relay.topics";
    /** The time to compile a regular expression can grow with the square of its length. */
    private static final int MAX_PATTERN_LENGTH = 1000;

    /** The rules, in order of precedence. */
    public enum Rule {
        /** The topic is one of Kafka's own, which are never selected. */
        INTERNAL,
        /** The topic's configuration is false or invalid. */
        TOPIC_DISABLED,
        /** The topic's configuration is true. */
        TOPIC_ENABLED,
        /** The broker's list matches the topic's name. */
        LISTED,
        /** Nothing selects the topic. */
        NONE
    }

    private final TopicPatterns topics;

    /**
     * @param broker the broker's properties
     * @throws ConfigException if a pattern is not a regular expression
     */
    public TopicRules(Map<String, ?> broker) {
        topics = new TopicPatterns(patterns(broker, TOPICS));
    }

    /**
     * Returns the first rule that applies to a topic.
     *
     * @param setting the topic's value of {@link #TOPIC_KEY}, or null; an invalid value counts as false
     */
    public Rule resolve(String topic, Object setting) {
        if (topic.startsWith("__")) {
            return Rule.INTERNAL;
        }
        try {
            Optional<Boolean> enabled = parseSetting(setting);
            if (enabled.isPresent()) {
                return enabled.get() ? Rule.TOPIC_ENABLED : Rule.TOPIC_DISABLED;
            }
        } catch (ConfigException e) {
            return Rule.TOPIC_DISABLED;
        }
        return topics.matches(topic) ? Rule.LISTED : Rule.NONE;
    }

    /**
     * Parses a value of {@link #TOPIC_KEY} as Kafka parses booleans. The result is empty for null and for {@link #AUTO}.
     *
     * @throws ConfigException for any other value
     */
    public static Optional<Boolean> parseSetting(Object value) {
        if (value == null || AUTO.equalsIgnoreCase(value.toString().trim())) {
            return Optional.empty();
        }
        try {
            return Optional.of((Boolean) ConfigDef.parseType(TOPIC_KEY, value, ConfigDef.Type.BOOLEAN));
        } catch (ConfigException e) {
            throw new ConfigException(TOPIC_KEY, value, "Expected true, false or " + AUTO);
        }
    }

    /**
     * Compiles a broker property that lists regular expressions. The result is empty if the property is not set.
     *
     * @throws ConfigException if an expression is invalid or too long
     */
    public static List<Pattern> patterns(Map<String, ?> broker, String key) {
        return ListSyntax.parse(broker.get(key)).stream().map(expression -> compile(key, expression)).toList();
    }

    private static Pattern compile(String key, String expression) {
        if (expression.length() > MAX_PATTERN_LENGTH) {
            throw new ConfigException(key, ClientText.truncate(expression) + "...",
                    "Expected regular expressions of at most " + MAX_PATTERN_LENGTH + " characters each");
        }
        try {
            return Pattern.compile(expression);
        } catch (PatternSyntaxException e) {
            throw new ConfigException(key, expression, "Expected a regular expression: " + e.getDescription());
        }
    }

    /** Whether one of the patterns matches the whole name. */
    public static boolean matches(List<Pattern> patterns, String topic) {
        return patterns.stream().anyMatch(pattern -> pattern.matcher(topic).matches());
    }
}
