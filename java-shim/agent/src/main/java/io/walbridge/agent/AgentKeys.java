// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent;

import io.walbridge.agent.backup.BackupConfig;
import io.walbridge.agent.broker.TopicRules;
import io.walbridge.agent.config.BrokerKeys;
import io.walbridge.agent.durable.DurableAcksConfig;
import io.walbridge.agent.hook.KafkaVersion;
import io.walbridge.agent.relay.RelayConfig;
import io.walbridge.agent.selector.SelectorConfig;
import io.walbridge.agent.upload.PoolConfig;
import io.walbridge.agent.upload.StorageConfig;
import io.walbridge.agent.zones.Zones;
import io.walbridge.shim.GrpcRemoteWalStorageManagerConfig;
import org.apache.kafka.common.config.ConfigDef;

import java.util.HashMap;
import java.util.HashSet;
import java.util.Map;
import java.util.Set;

/** Collects the broker properties of all of the agent's packages. */
final class AgentKeys {
    static final BrokerKeys ALL = collect();

    private AgentKeys() {}

    private static BrokerKeys collect() {
        Map<String, ConfigDef.ConfigKey> keys = new HashMap<>(DaemonProcess.DEFINITION.configKeys());
        keys.putAll(new ConfigDef().define(KafkaVersion.ALLOW_UNTESTED, ConfigDef.Type.BOOLEAN, false,
                ConfigDef.Importance.LOW, "Whether all features may run on an untested Kafka version.").configKeys());
        Set<String> staticKeys = new HashSet<>(keys.keySet());
        staticKeys.add(DurableAcksConfig.ENABLE);
        keys.remove(DaemonProcess.COMMAND); // It may contain secrets, so it stays hidden.
        keys.putAll(BackupConfig.DEFINITION.configKeys());
        keys.putAll(DurableAcksConfig.DEFINITION.configKeys());
        keys.putAll(StorageConfig.DEFINITION.configKeys());
        keys.putAll(PoolConfig.DEFINITION.configKeys());
        keys.putAll(Zones.DEFINITION.configKeys());
        keys.putAll(SelectorConfig.DEFINITION.configKeys());
        keys.putAll(RelayConfig.DEFINITION.configKeys());
        GrpcRemoteWalStorageManagerConfig.DEFINITION.configKeys().forEach((name, key) -> {
            if (key.hasDefault() && !key.internalConfig) { // The agent sets the others.
                keys.put(StorageConfig.DEFAULT_IMPL_PREFIX + name, key);
            }
        });
        return new BrokerKeys(keys, staticKeys, Set.of(TopicRules.TOPICS, BackupConfig.TOPICS));
    }
}
