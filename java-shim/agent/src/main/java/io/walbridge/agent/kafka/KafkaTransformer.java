// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.kafka;

import org.slf4j.LoggerFactory;

import java.lang.instrument.ClassFileTransformer;
import java.security.ProtectionDomain;
import java.util.ArrayList;
import java.util.List;

/**
 * Applies the advice listed in {@link KafkaHooks}. The JVM calls it for every class, including those that implement
 * lambdas, so it must not use lambdas until a class has matched.
 */
public final class KafkaTransformer implements ClassFileTransformer {
    private static final String MAIN = "kafka.Kafka";

    /**
     * The optional hooks to apply. Those of the WAL upload and of the configuration are always applied.
     *
     * @param relay also selects those of produce pipelining
     */
    public record Selection(boolean relay, boolean durableAcks) {}

    /** Without a transformer, as in tests, no feature is refused for its selection. */
    private static volatile Selection selection = new Selection(true, true);

    private static volatile BrokerLifecycle lifecycle;

    private volatile boolean off;

    public KafkaTransformer(BrokerLifecycle lifecycle, Selection hooks) {
        KafkaTransformer.lifecycle = lifecycle;
        selection = hooks;
    }

    static Selection selection() {
        return selection;
    }

    static BrokerKeys keys() {
        return lifecycle.keys();
    }

    @Override
    public byte[] transform(ClassLoader loader, String className, Class<?> redefined, ProtectionDomain domain,
                            byte[] classFile) {
        if (className == null) {
            return null;
        }
        String name = className.replace('/', '.');
        byte[] woven = off ? null : weave(loader, name, classFile);
        byte[] forConfig = weaveForConfig(loader, name, woven == null ? classFile : woven);
        woven = forConfig == null ? woven : forConfig;
        byte[] forRelay = weaveForRelay(loader, name, woven == null ? classFile : woven);
        woven = forRelay == null ? woven : forRelay;
        byte[] forAcks = weaveForAcks(loader, name, woven == null ? classFile : woven);
        woven = forAcks == null ? woven : forAcks;
        byte[] forPipelining = weaveForPipelining(loader, name, woven == null ? classFile : woven);
        return forPipelining == null ? woven : forPipelining;
    }

    private byte[] weave(ClassLoader loader, String name, byte[] classFile) {
        try {
            if (name.equals(MAIN)) {
                checkReplicaManager(loader);
            }
            List<WovenMethod> methods = of(name, KafkaHooks.WOVEN);
            if (methods.isEmpty()) {
                return null;
            }
            BrokerEvents.setLifecycle(lifecycle);
            return Weaver.weave(loader, name, classFile, methods);
        } catch (RuntimeException | Error e) {
            off = true;
            lifecycle.failed(e); // First, because the JVM discards anything that the next lines throw.
            LoggerFactory.getLogger(KafkaTransformer.class)
                    .error("Walbridge is disabled: cannot instrument {}", name, e);
            BrokerEvents.disable(lifecycle);
            return null;
        }
    }

    private static byte[] weaveForConfig(ClassLoader loader, String name, byte[] classFile) {
        List<WovenMethod> methods = of(name, KafkaHooks.CONFIG);
        try {
            return methods.isEmpty() ? null : Weaver.weave(loader, name, classFile, methods);
        } catch (RuntimeException | Error e) {
            LoggerFactory.getLogger(KafkaTransformer.class)
                    .error("Kafka does not know Walbridge's configuration: cannot instrument {}", name, e);
            return null;
        }
    }

    private static byte[] weaveForRelay(ClassLoader loader, String name, byte[] classFile) {
        List<WovenMethod> methods = of(name, selection.relay() ? KafkaHooks.ForRelay.WOVEN : List.of());
        try {
            // This also loads FetcherEvents early. Inside the advice, a failure to load it would be suppressed.
            return methods.isEmpty() || FetcherEvents.isBroken() ? null
                    : Weaver.weave(loader, name, classFile, methods);
        } catch (RuntimeException | Error e) {
            FetcherEvents.markBroken();
            LoggerFactory.getLogger(KafkaTransformer.class)
                    .error("The relay is disabled: cannot instrument {}", name, e);
            return null;
        }
    }

    private static byte[] weaveForAcks(ClassLoader loader, String name, byte[] classFile) {
        List<WovenMethod> methods = of(name, selection.durableAcks() ? KafkaHooks.ForAcks.WOVEN : List.of());
        try {
            return methods.isEmpty() || AckEvents.isBroken() ? null
                    : Weaver.weave(loader, name, classFile, methods);
        } catch (RuntimeException | Error e) {
            try { // First, because the next call throws again if AckEvents itself cannot be linked.
                LoggerFactory.getLogger(KafkaTransformer.class)
                        .error("Durable acks are not supported: cannot instrument {}", name, e);
            } finally {
                AckEvents.markBroken();
            }
            return null;
        }
    }

    private static byte[] weaveForPipelining(ClassLoader loader, String name, byte[] classFile) {
        List<WovenMethod> methods = of(name, selection.relay() ? KafkaHooks.ForPipelining.WOVEN : List.of());
        try {
            return methods.isEmpty() || PipelineEvents.isBroken() ? null
                    : Weaver.weave(loader, name, classFile, methods);
        } catch (RuntimeException | Error e) {
            PipelineEvents.markBroken();
            LoggerFactory.getLogger(KafkaTransformer.class)
                    .error("Produce pipelining is not supported: cannot instrument {}", name, e);
            return null;
        }
    }

    /** Without this class no advice would ever run, and the agent would be silently inactive. */
    private void checkReplicaManager(ClassLoader loader) {
        if (loader.getResource(KafkaHooks.REPLICA_MANAGER.replace('.', '/').concat(".class")) == null) {
            LoggerFactory.getLogger(KafkaTransformer.class)
                    .error("Walbridge is disabled: Kafka {} lacks the hook class {}",
                    KafkaVersion.get(), KafkaHooks.REPLICA_MANAGER);
            lifecycle.unsupported();
        }
    }

    private static List<WovenMethod> of(String type, List<WovenMethod> all) {
        List<WovenMethod> methods = new ArrayList<>();
        for (WovenMethod method : all) {
            if (method.type().equals(type)) {
                methods.add(method);
            }
        }
        return methods;
    }
}
