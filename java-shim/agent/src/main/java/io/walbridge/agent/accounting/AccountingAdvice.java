// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.accounting;

import io.walbridge.agent.broker.BrokerAdvice;
import io.walbridge.agent.hook.HookModule;
import io.walbridge.agent.hook.WovenMethod;
import net.bytebuddy.asm.Advice;

import java.util.List;

/** The advice for the traffic accounting. */
public final class AccountingAdvice {
    public static final HookModule MODULE = new HookModule("the traffic accounting",
            "io.walbridge.agent.accounting.AccountingEvents", List.of(
                    new WovenMethod("kafka.cluster.Partition", "appendRecordsToLeader", Produced.class),
                    new WovenMethod("kafka.network.RequestChannel", "sendResponse", Responding.class),
                    BrokerAdvice.APIS_CREATED));

    private AccountingAdvice() {}

    /** For Partition.appendRecordsToLeader, if it succeeds. */
    static final class Produced {
        @Advice.OnMethodExit(suppress = Throwable.class)
        static void exit(@Advice.This Object partition, @Advice.Argument(0) Object records,
                         @Advice.Argument(1) Enum<?> origin) throws Throwable {
            AccountingEvents.appended(partition, records, origin);
        }
    }

    /** For RequestChannel.sendResponse. One of its overloads has the request and the response. */
    static final class Responding {
        @Advice.OnMethodEnter(suppress = Throwable.class)
        static void enter(@Advice.Argument(0) Object request,
                          @Advice.Argument(value = 1, optional = true) Object response) throws Throwable {
            AccountingEvents.responding(request, response);
        }

        @Advice.OnMethodExit(suppress = Throwable.class)
        static void exit(@Advice.Argument(0) Object request,
                         @Advice.Argument(value = 1, optional = true) Object response) throws Throwable {
            AccountingEvents.responded(request, response);
        }
    }
}
