// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.selector;

import io.walbridge.agent.broker.DynamicSettings;
import io.walbridge.agent.broker.ListSyntax;
import io.walbridge.agent.broker.TopicRules;
import io.walbridge.agent.zones.Zones;
import org.apache.kafka.common.config.ConfigDef;
import org.apache.kafka.common.config.ConfigDef.Importance;
import org.apache.kafka.common.config.ConfigDef.Type;
import org.apache.kafka.common.config.ConfigException;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Objects;

/** The dynamic broker properties that tune the replica selector. The property that enables it is in {@link Zones}. Thread-safe. */
public final class SelectorConfig extends DynamicSettings {
    public static final String TOPICS = "walbridge.selector.topics";
    public static final String EXCLUDED_TOPICS = "walbridge.selector.exclude.topics";
    static final String CLIENTS = "walbridge.selector.clients";
    public static final String EXCLUDED_CLIENTS = "walbridge.selector.exclude.clients";
    static final String LIBRARIES = "walbridge.selector.libraries";
    static final String WATERMARK = "walbridge.selector.prompt.watermark.enable";

    public static final ConfigDef DEFINITION = new ConfigDef()
            .define(TOPICS, Type.STRING, NameFilter.ANY, SelectorConfig::checkPatterns, Importance.MEDIUM,
                    "The topics whose consumers are redirected: comma-separated regular expressions that match whole names.")
            .define(EXCLUDED_TOPICS, Type.STRING, "", SelectorConfig::checkPatterns, Importance.MEDIUM,
                    "The exceptions to `" + TOPICS + "`, in the same form.")
            .define(CLIENTS, Type.STRING, NameFilter.ANY, SelectorConfig::checkPatterns, Importance.MEDIUM,
                    "The consumers that are redirected: comma-separated regular expressions that match a whole `client.id`.")
            .define(EXCLUDED_CLIENTS, Type.STRING, "", SelectorConfig::checkPatterns, Importance.MEDIUM,
                    "The exceptions to `" + CLIENTS + "`, in the same form.")
            .define(LIBRARIES, Type.LIST, List.of(), (name, value) -> parseLibraries(value), Importance.MEDIUM,
                    "The client libraries that are redirected without a rack, in addition to the tested ones: " + SafeLibraries.FORM
                            + ". `walbridge status --cluster` shows the names and versions that consumers send.")
            .define(WATERMARK, Type.BOOLEAN, true, Importance.LOW,
                    "Whether followers that serve consumers learn the high watermark promptly, with up to twice as many replica "
                            + "fetches.");

    private static final Logger LOG = LoggerFactory.getLogger(SelectorConfig.class);

    /** No consumer is selected until there is a valid configuration. */
    private volatile Values values =
            new Values(NameFilter.NOTHING, NameFilter.NOTHING, SafeLibraries.of(List.of()), SafeLibraries.of(List.of()), false);

    /**
     * One consistent set of parsed values. An update replaces all of them or none.
     *
     * @param pastLibraries the libraries that have been safe at any time since the broker started
     */
    record Values(NameFilter topics, NameFilter clients, SafeLibraries libraries, SafeLibraries pastLibraries,
            boolean isWatermarkEnabled) {}

    public SelectorConfig() {
        super(DEFINITION.names());
    }

    /** @throws ConfigException if the value is not a list of regular expressions */
    private static void checkPatterns(String key, Object value) {
        TopicRules.patterns(Map.of(key, value), key);
    }

    private static SafeLibraries parseLibraries(Object list) {
        try {
            return SafeLibraries.of(ListSyntax.parse(list));
        } catch (IllegalArgumentException e) {
            throw new ConfigException(LIBRARIES, list, e.getMessage() + "; expected " + SafeLibraries.FORM);
        }
    }

    /** Returns the current values. The result is the same object until the next update. */
    Values values() {
        return values;
    }

    boolean selectsTopic(String topic) {
        return values.topics.accepts(topic);
    }

    boolean isWatermarkEnabled() {
        return values.isWatermarkEnabled;
    }

    @Override
    protected void apply(Map<String, ?> properties) {
        Map<String, Object> present = new HashMap<>(properties);
        present.values().removeIf(Objects::isNull); // A null value would override the default.
        try {
            Map<String, Object> parsed = DEFINITION.parse(present);
            NameFilter topics = NameFilter.forTopics(TopicRules.patterns(parsed, TOPICS), TopicRules.patterns(parsed, EXCLUDED_TOPICS));
            NameFilter clients = NameFilter.forClients(TopicRules.patterns(parsed, CLIENTS), TopicRules.patterns(parsed, EXCLUDED_CLIENTS));
            SafeLibraries libraries = parseLibraries(parsed.get(LIBRARIES));
            values = new Values(topics, clients, libraries, values.pastLibraries.union(libraries), (Boolean) parsed.get(WATERMARK));
        } catch (ConfigException e) {
            LOG.error("Ignoring invalid selector configuration: {}", e.getMessage());
        }
    }
}
