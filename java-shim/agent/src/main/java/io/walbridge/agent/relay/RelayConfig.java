// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.relay;

import io.walbridge.agent.broker.TopicRules;
import io.walbridge.agent.worker.Backoff;
import org.apache.kafka.common.config.ConfigDef;
import org.apache.kafka.common.config.ConfigDef.Importance;
import org.apache.kafka.common.config.ConfigDef.Range;
import org.apache.kafka.common.config.ConfigDef.Type;
import org.apache.kafka.common.config.ConfigException;

import java.time.Duration;
import java.util.List;
import java.util.Map;

/**
 * The relay's broker properties, all of them dynamic. They are parsed individually, so that an invalid value of another
 * property cannot prevent disabling the relay. The accessors throw ConfigException if a value is invalid.
 */
public final class RelayConfig {
    public static final String ENABLE = "walbridge.relay.enable";
    static final String AUTO_ROUTING = "walbridge.relay.auto.routing.enable";
    public static final String PIPELINING = "walbridge.relay.produce.pipelining.enable";
    static final String COOLDOWN_MS = "walbridge.relay.cooldown.ms";
    static final String COOLDOWN_MAX_MS = "walbridge.relay.cooldown.max.ms";

    public static final ConfigDef DEFINITION = new ConfigDef()
            .define(ENABLE, Type.BOOLEAN, false, Importance.HIGH,
                    "Whether this broker's replica fetchers may read records from object storage. "
                            + "Independent of the WAL upload.")
            .define(AUTO_ROUTING, Type.BOOLEAN, true, Importance.MEDIUM,
                    "Whether topics without an explicit setting are relayed when their throughput is high. The "
                            + "requests of their latency-bound producers are never delayed for an upload.")
            .define(TopicRules.INCLUDE, Type.LIST, List.of(), Importance.MEDIUM,
                    "Topics to relay regardless of throughput and `acks`: regular expressions that match whole names.")
            .define(TopicRules.EXCLUDE, Type.LIST, List.of(), Importance.MEDIUM,
                    "Topics that are not relayed unless they set `" + TopicRules.TOPIC_KEY + "=true`: regular "
                            + "expressions that match whole names. Overrides the include list.")
            .define(PIPELINING, Type.BOOLEAN, true, Importance.MEDIUM,
                    "Whether the broker reads a connection's next request while an `acks=all` request to a relayed "
                            + "topic waits for replication. Without it, every `acks=all` producer counts as "
                            + "latency-bound.")
            .define(COOLDOWN_MS, Type.INT, 1_000, Range.atLeast(1), Importance.LOW,
                    "How long fetches from a leader stay direct after three failed reads in a row, or a lagging "
                            + "partition. The cooldown doubles with each further failure and resets after one minute "
                            + "without failures.")
            .define(COOLDOWN_MAX_MS, Type.INT, 60_000, Range.atLeast(1), Importance.LOW,
                    "The maximum cooldown. It also caps `" + COOLDOWN_MS + "`.");

    private RelayConfig() {}

    static boolean isEnabled(Map<String, ?> properties) {
        return (Boolean) parse(properties, ENABLE);
    }

    static boolean isAutoRoutingEnabled(Map<String, ?> properties) {
        return (Boolean) parse(properties, AUTO_ROUTING);
    }

    static boolean isPipeliningEnabled(Map<String, ?> properties) {
        return (Boolean) parse(properties, PIPELINING);
    }

    static Backoff cooldown(Map<String, ?> properties) {
        return new Backoff(Duration.ofMillis((Integer) parse(properties, COOLDOWN_MS)),
                Duration.ofMillis((Integer) parse(properties, COOLDOWN_MAX_MS)));
    }

    /** @throws ConfigException if a property with the relay's prefix is not defined */
    static void checkKeys(Map<String, ?> properties) {
        for (String key : properties.keySet()) {
            if (key.startsWith("walbridge.relay.") && !DEFINITION.names().contains(key)) {
                throw new ConfigException("Unknown configuration " + key);
            }
        }
    }

    private static Object parse(Map<String, ?> properties, String key) {
        Object value = properties.get(key);
        return DEFINITION.parse(value == null ? Map.of() : Map.of(key, value)).get(key);
    }
}
