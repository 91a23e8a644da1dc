// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent;

import io.walbridge.agent.accounting.AccountingAdvice;
import io.walbridge.agent.broker.BrokerAdvice;
import io.walbridge.agent.broker.BrokerEvents;
import io.walbridge.agent.config.ConfigAdvice;
import io.walbridge.agent.durable.AckAdvice;
import io.walbridge.agent.hook.HookModule;
import io.walbridge.agent.hook.KafkaVersion;
import io.walbridge.agent.pipelining.PipelineAdvice;
import io.walbridge.agent.relay.hooks.RelayAdvice;
import io.walbridge.agent.selector.SelectorAdvice;
import org.slf4j.LoggerFactory;

import java.lang.instrument.ClassFileTransformer;
import java.security.ProtectionDomain;
import java.util.ArrayList;
import java.util.List;

/**
 * Applies the features' advice. The JVM calls it for every class, including those that implement lambdas, so it must not
 * use lambdas until a class has matched.
 */
final class KafkaTransformer implements ClassFileTransformer {
    private static final String MAIN = "kafka.Kafka";

    /**
     * The optional advice to apply. That of the backup and of the configuration is always applied.
     *
     * @param dynamic selects the features that can be enabled at run time, except the backup
     */
    record Selection(boolean dynamic, boolean durableAcks) {}

    private final AgentLifecycle lifecycle;

    /** Later advice surrounds earlier advice. An append that durable acks reject therefore reaches no other feature. */
    private final List<HookModule> modules = new ArrayList<>(List.of(BrokerAdvice.MODULE, BrokerAdvice.LEADER_MODULE, ConfigAdvice.MODULE));

    KafkaTransformer(AgentLifecycle lifecycle, Selection selection) {
        this.lifecycle = lifecycle;
        if (selection.dynamic) {
            modules.addAll(List.of(AccountingAdvice.MODULE, SelectorAdvice.MODULE, RelayAdvice.MODULE, PipelineAdvice.MODULE));
        }
        if (selection.durableAcks) {
            modules.add(AckAdvice.MODULE);
        }
    }

    @Override
    public byte[] transform(ClassLoader loader, String className, Class<?> redefined, ProtectionDomain domain,
                            byte[] classFile) {
        if (className == null || !className.startsWith("kafka/") && !className.startsWith("org/apache/kafka/")) {
            return null;
        }
        String name = className.replace('/', '.');
        byte[] woven = classFile;
        for (HookModule module : modules) {
            try {
                if (module == BrokerAdvice.MODULE) {
                    prepare(loader, name);
                }
                woven = module.weave(loader, name, woven);
            } catch (RuntimeException | Error e) {
                if (module == BrokerAdvice.MODULE) {
                    lifecycle.failed(e); // First, because the JVM discards anything that the next line throws.
                }
                LoggerFactory.getLogger(KafkaTransformer.class).error("Disabling {}: cannot instrument {}", module, name, e);
            }
        }
        return woven == classFile ? null : woven;
    }

    private void prepare(ClassLoader loader, String name) {
        if (name.equals(BrokerAdvice.REPLICA_MANAGER)) {
            BrokerEvents.setLifecycle(lifecycle);
        } else if (name.equals(MAIN) && loader.getResource(BrokerAdvice.REPLICA_MANAGER.replace('.', '/') + ".class") == null) {
            // Without this class no advice would ever run, and the agent would be silently inactive.
            LoggerFactory.getLogger(KafkaTransformer.class).error("Walbridge is disabled: Kafka {} lacks the hook class {}",
                    KafkaVersion.get(), BrokerAdvice.REPLICA_MANAGER);
            Agent.haltIfDurableAcks();
        }
    }
}
