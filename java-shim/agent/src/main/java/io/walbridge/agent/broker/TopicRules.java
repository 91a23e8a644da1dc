// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.broker;

import org.apache.kafka.common.config.ConfigDef;
import org.apache.kafka.common.config.ConfigException;

import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Optional;
import java.util.regex.Pattern;
import java.util.regex.PatternSyntaxException;

/** Resolves the configuration that selects a topic for object storage or keeps it out. Immutable. */
public final class TopicRules {
    /** The topic configuration of KIP-1176: true, false, or {@link #AUTO}. */
    public static final String TOPIC_KEY = "remote.wal.storage.enable";
    /** The default of {@link #TOPIC_KEY}, equivalent to no setting. */
    public static final String AUTO = "auto";
    /** Broker properties: comma-separated regular expressions that match whole topic names. */
    public static final String INCLUDE = "walbridge.topics.include";
    public static final String EXCLUDE = "walbridge.topics.exclude";

    /** The rules, in order of precedence. */
    public enum Rule {
        INTERNAL, TOPIC_DISABLED, TOPIC_ENABLED, EXCLUDED, INCLUDED, NONE
    }

    private final List<Pattern> include;
    private final List<Pattern> exclude;

    /**
     * @param broker the broker's properties
     * @throws ConfigException if a pattern is not a regular expression
     */
    public TopicRules(Map<String, ?> broker) {
        include = patterns(broker, INCLUDE);
        exclude = patterns(broker, EXCLUDE);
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
        if (matches(exclude, topic)) {
            return Rule.EXCLUDED;
        }
        return matches(include, topic) ? Rule.INCLUDED : Rule.NONE;
    }

    /**
     * Parses a value of {@link #TOPIC_KEY} as Kafka parses booleans; empty for null and {@link #AUTO}.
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
     * Compiles a broker property that lists regular expressions; empty if it is not set.
     *
     * @throws ConfigException if one is invalid
     */
    public static List<Pattern> patterns(Map<String, ?> broker, String key) {
        Object value = Objects.requireNonNullElse(broker.get(key), "");
        if (value instanceof String text) {
            value = stripBrackets(text.trim());
        }
        try {
            return ((List<?>) ConfigDef.parseType(key, value, ConfigDef.Type.LIST)).stream()
                    .map(expression -> Pattern.compile(expression.toString())).toList();
        } catch (PatternSyntaxException e) {
            throw new ConfigException(key, e.getPattern(), "Expected a regular expression: " + e.getDescription());
        }
    }

    /**
     * Accepts the list syntax of kafka-configs.sh, {@code [a,b]}, everywhere. As a regular expression it would be a
     * character class, and an exclusion would silently not apply.
     */
    private static String stripBrackets(String list) {
        int depth = 0;
        for (int i = 0; list.startsWith("[") && i < list.length(); i++) {
            if (list.charAt(i) == '[') {
                depth++;
            } else if (list.charAt(i) == ']' && --depth == 0) {
                return i == list.length() - 1 ? list.substring(1, i) : list;
            }
        }
        return list;
    }

    private static boolean matches(List<Pattern> patterns, String topic) {
        return patterns.stream().anyMatch(pattern -> pattern.matcher(topic).matches());
    }
}
