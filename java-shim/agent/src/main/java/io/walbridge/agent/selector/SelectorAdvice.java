// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.selector;

import io.walbridge.agent.broker.BrokerAdvice;
import io.walbridge.agent.hook.HookModule;
import io.walbridge.agent.hook.WovenMethod;
import net.bytebuddy.asm.Advice;
import net.bytebuddy.implementation.bytecode.assign.Assigner;

import java.util.List;

/** The advice for the replica selector. Kafka itself can change its selector only with a restart. */
public final class SelectorAdvice {
    /** The accessor's name from Kafka 4.1, and before. */
    static final String PLUGIN = "replicaSelectorPlugin";
    static final String OPTION = "replicaSelectorOpt";

    public static final HookModule MODULE = new HookModule("the replica selector", "io.walbridge.agent.selector.SelectorEvents",
            List.of(new WovenMethod(BrokerAdvice.REPLICA_MANAGER, PLUGIN, Accessed.class),
                    new WovenMethod(BrokerAdvice.REPLICA_MANAGER, OPTION, Accessed.class)));

    private SelectorAdvice() {}

    /** For the ReplicaManager's accessor of its selector. */
    static final class Accessed {
        @Advice.OnMethodExit(suppress = Throwable.class)
        static void exit(@Advice.Return(readOnly = false, typing = Assigner.Typing.DYNAMIC) Object option) {
            option = SelectorEvents.selector(option);
        }
    }
}
