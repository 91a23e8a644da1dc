// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.selector;

import io.walbridge.agent.broker.DynamicSettings;
import io.walbridge.agent.broker.TopicRules;
import io.walbridge.agent.zones.Zones;
import org.apache.kafka.common.config.ConfigDef;
import org.apache.kafka.common.config.ConfigDef.Importance;
import org.apache.kafka.common.config.ConfigDef.Type;
import org.apache.kafka.common.config.ConfigException;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

import java.util.HashMap;
import java.util.Map;
import java.util.Objects;

/** The dynamic broker properties that tune the replica selector. {@link Zones} has the one that enables it. Thread-safe. */
public final class SelectorConfig extends DynamicSettings {
    static final String TOPICS = "walbridge.selector.topics";
    static final String EXCLUDED_TOPICS = "walbridge.selector.exclude.topics";
    static final String CLIENTS = "walbridge.selector.clients";
    public static final String EXCLUDED_CLIENTS = "walbridge.selector.exclude.clients";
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
            .define(WATERMARK, Type.BOOLEAN, true, Importance.LOW,
                    "Whether followers that serve consumers learn the high watermark promptly, with up to twice as many replica "
                            + "fetches. It also applies with `replica.selector.class`.");

    private static final Logger LOG = LoggerFactory.getLogger(SelectorConfig.class);

    /** No consumer is selected until there is a valid configuration. */
    private volatile Values values = new Values(NameFilter.NOTHING, NameFilter.NOTHING, false);

    private record Values(NameFilter topics, NameFilter clients, boolean isWatermarkEnabled) {}

    public SelectorConfig() {
        super(DEFINITION.names());
    }

    private static void checkPatterns(String key, Object value) {
        TopicRules.patterns(Map.of(key, value), key);
    }

    boolean selectsTopic(String topic) {
        return values.topics.accepts(topic);
    }

    boolean selectsClient(String clientId) {
        return values.clients.accepts(Objects.requireNonNullElse(clientId, ""));
    }

    boolean isWatermarkEnabled() {
        return values.isWatermarkEnabled;
    }

    @Override
    protected void apply(Map<String, ?> properties) {
        Map<String, Object> present = new HashMap<>(properties);
        present.values().removeIf(Objects::isNull);
        try {
            Map<String, Object> parsed = DEFINITION.parse(present);
            values = new Values(filter(parsed, TOPICS, EXCLUDED_TOPICS), filter(parsed, CLIENTS, EXCLUDED_CLIENTS),
                    (Boolean) parsed.get(WATERMARK));
        } catch (ConfigException e) {
            LOG.error("Ignoring invalid selector configuration: {}", e.getMessage());
        }
    }

    private static NameFilter filter(Map<String, Object> parsed, String included, String excluded) {
        return new NameFilter(TopicRules.patterns(parsed, included), TopicRules.patterns(parsed, excluded));
    }
}
