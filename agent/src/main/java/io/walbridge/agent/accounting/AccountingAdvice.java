// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.accounting;

import static io.walbridge.agent.hook.KafkaNames.APPEND_TO_LEADER;
import static io.walbridge.agent.hook.KafkaNames.SEND_RESPONSE;

import io.walbridge.agent.hook.HookModule;
import io.walbridge.agent.hook.WovenMethod;
import net.bytebuddy.asm.Advice;

import java.util.List;

/** The advice for the traffic accounting. It changes no argument and no result, so it is also applied to untested Kafka versions. */
public final class AccountingAdvice {
    public static final HookModule MODULE = new HookModule("the traffic accounting",
            "io.walbridge.agent.accounting.AccountingEvents", List.of(
                    new WovenMethod(APPEND_TO_LEADER, Produced.class),
                    new WovenMethod(SEND_RESPONSE, Responded.class)));

    private AccountingAdvice() {}

    /** Counts a producer's records after Partition.appendRecordsToLeader has succeeded. */
    static final class Produced {
        @Advice.OnMethodExit(suppress = Throwable.class)
        static void exit(@Advice.This Object partition, @Advice.Argument(0) Object records,
                         @Advice.Argument(1) Enum<?> origin) throws Throwable {
            AccountingEvents.appended(partition, records, origin);
        }
    }

    /** Counts a fetch after RequestChannel.sendResponse. Only one of its overloads has a second argument, which is the response. */
    static final class Responded {
        @Advice.OnMethodExit(suppress = Throwable.class)
        static void exit(@Advice.Argument(0) Object request,
                         @Advice.Argument(value = 1, optional = true) Object response) throws Throwable {
            AccountingEvents.responded(request, response);
        }
    }
}
