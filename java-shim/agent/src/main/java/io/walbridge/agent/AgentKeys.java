// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent;

import io.walbridge.agent.backup.BackupConfig;
import io.walbridge.agent.broker.TopicRules;
import io.walbridge.agent.config.BrokerKeys;
import io.walbridge.agent.hook.KafkaVersion;
import io.walbridge.agent.pipelining.ProducePipelining;
import io.walbridge.agent.relay.RelayConfig;
import io.walbridge.agent.selector.SelectorConfig;
import io.walbridge.agent.upload.PoolConfig;
import io.walbridge.agent.upload.StorageConfig;
import io.walbridge.agent.zones.Zones;
import io.walbridge.shim.GrpcRemoteWalStorageManagerConfig;
import org.apache.kafka.common.config.ConfigDef;

import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;

/** Collects the broker properties of all of the agent's packages. */
final class AgentKeys {
    static final BrokerKeys ALL = collect();

    private AgentKeys() {}

    private static BrokerKeys collect() {
        ConfigDef versionGuard = new ConfigDef().define(KafkaVersion.ALLOW_UNTESTED, ConfigDef.Type.BOOLEAN, false,
                ConfigDef.Importance.LOW, "Whether all features may run on an untested Kafka version.");
        List<ConfigDef> definitions = List.of(versionGuard, DaemonProcess.DEFINITION, BackupConfig.DEFINITION,
                StorageConfig.DEFINITION, PoolConfig.DEFINITION, Zones.DEFINITION,
                SelectorConfig.DEFINITION, RelayConfig.DEFINITION, ProducePipelining.DEFINITION);
        Map<String, ConfigDef.ConfigKey> keys = new HashMap<>();
        for (ConfigDef definition : definitions) {
            keys.putAll(definition.configKeys());
        }
        keys.putAll(shimKeys());
        // Kafka hides the value of a property without a definition, and the command may contain secrets.
        keys.remove(DaemonProcess.COMMAND);

        Set<String> topicListKeys = Set.of(TopicRules.TOPICS, BackupConfig.TOPICS, BackupConfig.SYNC_TOPICS);
        return new BrokerKeys(keys, topicListKeys);
    }

    /** Returns the shim's settings under their names as broker properties. It leaves out those that the agent sets itself. */
    private static Map<String, ConfigDef.ConfigKey> shimKeys() {
        Map<String, ConfigDef.ConfigKey> keys = new HashMap<>();
        for (ConfigDef.ConfigKey key : GrpcRemoteWalStorageManagerConfig.DEFINITION.configKeys().values()) {
            if (key.hasDefault() && !key.internalConfig) {
                keys.put(StorageConfig.DEFAULT_IMPL_PREFIX + key.name, key);
            }
        }
        return keys;
    }
}
