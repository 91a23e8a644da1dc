// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.kafka;

import org.slf4j.LoggerFactory;

import java.lang.instrument.ClassFileTransformer;
import java.security.ProtectionDomain;
import java.util.ArrayList;
import java.util.List;

/**
 * Has the broker's classes call the agent, by the advice that {@link KafkaHooks} lists. What is woven in cannot throw.
 * The JVM asks for every class that it loads, also for those behind lambdas: here is none before it is one of ours.
 */
public final class KafkaTransformer implements ClassFileTransformer {
    private static final String MAIN = "kafka.Kafka";

    private final BrokerLifecycle lifecycle;
    private volatile boolean off;

    public KafkaTransformer(BrokerLifecycle lifecycle) {
        this.lifecycle = lifecycle;
    }

    @Override
    public byte[] transform(ClassLoader loader, String className, Class<?> redefined, ProtectionDomain domain,
                            byte[] classFile) {
        if (className == null) {
            return null;
        }
        String name = className.replace('/', '.');
        byte[] woven = off ? null : weave(loader, name, classFile);
        byte[] forRelay = weaveForRelay(loader, name, woven == null ? classFile : woven);
        woven = forRelay == null ? woven : forRelay;
        byte[] forAcks = weaveForAcks(loader, name, woven == null ? classFile : woven);
        return forAcks == null ? woven : forAcks;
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
            BrokerEvents.tell(lifecycle);
            return Weaver.weave(loader, name, classFile, methods);
        } catch (RuntimeException | Error e) {
            off = true;
            lifecycle.failed(e); // Before anything that may throw: the JVM drops that.
            LoggerFactory.getLogger(KafkaTransformer.class).error("Walbridge is disabled: cannot instrument {}", name, e);
            BrokerEvents.turnOff(lifecycle);
            return null;
        }
    }

    private static byte[] weaveForRelay(ClassLoader loader, String name, byte[] classFile) {
        List<WovenMethod> methods = of(name, KafkaHooks.ForRelay.WOVEN);
        try {
            // What is woven in drops its errors, so FetcherEvents has to be there before: this loads it.
            return methods.isEmpty() || FetcherEvents.isBroken() ? null
                    : Weaver.weave(loader, name, classFile, methods);
        } catch (RuntimeException | Error e) {
            FetcherEvents.breakDown();
            LoggerFactory.getLogger(KafkaTransformer.class).error("The relay is disabled: cannot instrument {}", name, e);
            return null;
        }
    }

    private static byte[] weaveForAcks(ClassLoader loader, String name, byte[] classFile) {
        List<WovenMethod> methods = of(name, KafkaHooks.ForAcks.WOVEN);
        try {
            return methods.isEmpty() || AckEvents.isBroken() ? null
                    : Weaver.weave(loader, name, classFile, methods);
        } catch (RuntimeException | Error e) {
            AckEvents.breakDown();
            LoggerFactory.getLogger(KafkaTransformer.class)
                    .error("Durable acks are not supported: cannot instrument {}", name, e);
            return null;
        }
    }

    /** Where this Kafka has no such class, nothing else of the agent is ever called, and nothing else could tell. */
    private static void checkReplicaManager(ClassLoader loader) {
        if (loader.getResource(KafkaHooks.REPLICA_MANAGER.replace('.', '/').concat(".class")) == null) {
            LoggerFactory.getLogger(KafkaTransformer.class).error("Walbridge is disabled: Kafka {} lacks the hook class {}",
                    KafkaVersion.get(), KafkaHooks.REPLICA_MANAGER);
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
