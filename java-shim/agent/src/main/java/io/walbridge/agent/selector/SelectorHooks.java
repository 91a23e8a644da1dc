// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.selector;

import io.walbridge.agent.broker.BrokerAdvice;
import io.walbridge.agent.hook.HookCallException;
import io.walbridge.agent.hook.HookMismatchException;
import io.walbridge.agent.hook.HookResolver;
import org.apache.kafka.common.metrics.Metrics;

import java.lang.invoke.MethodHandle;

/** The members of Kafka that the replica selector uses. */
public final class SelectorHooks extends HookResolver {
    private final Class<?> option = type("scala.Option");
    private final MethodHandle some = method(option, "apply", option, Object.class);

    /** Null before Kafka 4.1. */
    private final MethodHandle wrapInPlugin;

    /** @throws HookMismatchException naming the first hook that is not as expected */
    public SelectorHooks(ClassLoader loader) throws HookMismatchException {
        super(loader);
        Class<?> replicaManager = type(BrokerAdvice.REPLICA_MANAGER);
        boolean hasPlugin = !declares(replicaManager, SelectorAdvice.OPTION);
        method(replicaManager, hasPlugin ? SelectorAdvice.PLUGIN : SelectorAdvice.OPTION, option);
        wrapInPlugin = !hasPlugin ? null : method(type("org.apache.kafka.common.internals.Plugin"), "wrapInstance",
                Object.class, Object.class, Metrics.class, String.class);
        checkIntact(SelectorAdvice.MODULE);
    }

    /** Returns a selector in the form of the ReplicaManager's accessor. It has no metrics. */
    Object wrap(Object selector) {
        return HookCallException.call(() ->
                some.invoke(wrapInPlugin == null ? selector : wrapInPlugin.invoke(selector, null, Zones.SELECTOR)));
    }
}
