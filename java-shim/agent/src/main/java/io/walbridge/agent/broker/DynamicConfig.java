// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.broker;

import io.walbridge.agent.hook.HookCallException;
import org.apache.kafka.common.Reconfigurable;
import org.apache.kafka.common.config.AbstractConfig;

import java.util.Map;

/** Subscribes to the broker's dynamic configuration, which operators change with kafka-configs.sh. Thread-safe. */
public final class DynamicConfig {
    private final BrokerHooks hooks;
    private final Object replicaManager;

    public DynamicConfig(BrokerHooks hooks, Object replicaManager) {
        this.hooks = hooks;
        this.replicaManager = replicaManager;
    }

    /**
     * Returns the broker's properties, including dynamic ones. It waits for a reconfiguration that is in progress, so a
     * component that first subscribes and then calls this method misses no change.
     */
    public Map<String, Object> properties() {
        return HookCallException.call(() -> {
            Object dynamicConfig = (Object) hooks.dynamicConfig.invokeExact(kafkaConfig());
            AbstractConfig current = (AbstractConfig) (Object) hooks.currentConfig.invokeExact(dynamicConfig);
            return current.originals();
        });
    }

    /** Lets a component validate and apply changes. Kafka calls it on its metadata thread, so it must not block. */
    public void subscribe(Reconfigurable component) {
        HookCallException.call(() -> hooks.addReconfigurable.invoke(kafkaConfig(), component));
    }

    public void unsubscribe(Reconfigurable component) {
        HookCallException.call(() -> hooks.removeReconfigurable.invoke(kafkaConfig(), component));
    }

    private Object kafkaConfig() throws Throwable {
        return (Object) hooks.config.invokeExact(replicaManager);
    }
}
