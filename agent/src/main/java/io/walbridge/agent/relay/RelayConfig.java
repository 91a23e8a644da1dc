// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.relay;

import io.walbridge.agent.broker.TopicRules;
import io.walbridge.agent.worker.Backoff;
import org.apache.kafka.common.config.ConfigDef;
import org.apache.kafka.common.config.ConfigDef.Importance;
import org.apache.kafka.common.config.ConfigDef.Range;
import org.apache.kafka.common.config.ConfigDef.Type;

import java.time.Duration;
import java.util.List;
import java.util.Map;

/**
 * The relay's broker properties. They are parsed individually, so that an invalid value of another property
 * cannot prevent disabling the relay. The accessors throw ConfigException if a value is invalid.
 */
public final class RelayConfig {
    public static final String ENABLE = "remote.log.wal.storage.system.enable";
    static final String COOLDOWN_MAX_MS = "walbridge.relay.cooldown.max.ms";

    private static final Duration INITIAL_COOLDOWN = Duration.ofSeconds(1);

    public static final ConfigDef DEFINITION = new ConfigDef()
            .define(ENABLE, Type.BOOLEAN, false, Importance.HIGH,
                    "Whether this broker relays the selected topics through object storage, as a leader and as a "
                            + "follower. Independent of the backup.")
            .define(TopicRules.TOPICS, Type.LIST, List.of(), Importance.HIGH,
                    "The topics to relay in addition to those with `" + TopicRules.TOPIC_KEY + "=true`: regular "
                            + "expressions that match whole names. A topic with `" + TopicRules.TOPIC_KEY
                            + "=false` is never relayed.")
            .define(COOLDOWN_MAX_MS, Type.INT, 60_000, Range.atLeast(1), Importance.LOW,
                    "The maximum time for which a follower fetches directly after failures, and for which a leader stops "
                            + "uploading after timeouts. A follower's cooldown starts at one second, and doubles with each failure.");

    private RelayConfig() {}

    public static boolean isEnabled(Map<String, ?> properties) {
        return (Boolean) parse(properties, ENABLE);
    }

    static Backoff cooldown(Map<String, ?> properties) {
        int maxMs = (Integer) parse(properties, COOLDOWN_MAX_MS);
        return new Backoff(INITIAL_COOLDOWN, Duration.ofMillis(maxMs));
    }

    /** Returns the value of one property, or its default, without validating the other properties. */
    private static Object parse(Map<String, ?> properties, String key) {
        Object value = properties.get(key);
        Map<String, Object> onlyThisKey = value == null ? Map.of() : Map.of(key, value);
        return DEFINITION.parse(onlyThisKey).get(key);
    }
}
