// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.config;

import io.walbridge.agent.broker.BrokerProperties;
import io.walbridge.agent.broker.TopicRules;
import org.apache.kafka.common.config.ConfigDef;
import org.apache.kafka.common.config.ConfigDef.ConfigKey;
import org.apache.kafka.common.config.ConfigException;
import org.apache.kafka.common.errors.InvalidConfigurationException;

import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.TreeSet;

/** The definitions of all of Walbridge's broker properties. Immutable. */
public final class BrokerKeys {
    /** The start of a reference such as ${file:PATH:KEY}, which makes Kafka read a file or a variable of the broker's host. */
    private static final String CONFIG_PROVIDER_REFERENCE = "${";

    private final Map<String, ConfigKey> keys;
    private final Set<String> topicListKeys;

    /**
     * @param keys the definitions by property name
     * @param topicListKeys the properties whose values are lists of topic patterns
     */
    public BrokerKeys(Map<String, ConfigKey> keys, Set<String> topicListKeys) {
        this.keys = Map.copyOf(keys);
        this.topicListKeys = Set.copyOf(topicListKeys);
    }

    /** Returns a property's definition, or null for a property of Kafka or of another plugin. */
    ConfigKey get(String name) {
        return keys.get(name);
    }

    /**
     * Validates a dynamic value.
     *
     * @throws InvalidConfigurationException if the value is invalid, or the property is misspelled or not dynamic
     */
    public void check(String name, String value) {
        try {
            checkIsNoTopicKey(name);
            checkIsDynamic(name, value);
            checkValue(name, value);
        } catch (ConfigException e) {
            throw new InvalidConfigurationException(e.getMessage());
        }
    }

    /** Returns what is wrong with a property that is meant for Walbridge: its name is unknown, or its value is invalid. */
    public Optional<String> findError(String name, Object value) {
        try {
            checkIsNoTopicKey(name);
            checkIsKnown(name);
            checkValue(name, value);
            return Optional.empty();
        } catch (ConfigException e) {
            return Optional.of(e.getMessage());
        }
    }

    private static void checkIsNoTopicKey(String name) {
        if (name.equals(TopicRules.TOPIC_KEY)) {
            throw new ConfigException(name + " is a topic configuration; to select topics on a broker, set " + TopicRules.TOPICS);
        }
    }

    private void checkIsDynamic(String name, String value) {
        if (BrokerProperties.isStatic(name)) {
            throw new ConfigException("Cannot update " + name + " dynamically. Walbridge's dynamic properties are "
                    + new TreeSet<>(BrokerProperties.DYNAMIC.keySet()) + "; set the others in server.properties and restart the broker");
        }
        if (keys.containsKey(name) && value != null && value.contains(CONFIG_PROVIDER_REFERENCE)) {
            throw new ConfigException(name, value, "A dynamic value cannot refer to a config provider");
        }
    }

    private void checkIsKnown(String name) {
        if (!keys.containsKey(name)) {
            throw new ConfigException("Unknown configuration " + name);
        }
    }

    private void checkValue(String name, Object value) {
        ConfigKey key = keys.get(name);
        if (key == null || value == null) {
            return;
        }
        Object parsed = ConfigDef.parseType(name, value, key.type);
        if (key.validator != null) {
            key.validator.ensureValid(name, parsed);
        }
        if (topicListKeys.contains(name)) {
            TopicRules.patterns(Map.of(name, value), name);
        }
    }
}
