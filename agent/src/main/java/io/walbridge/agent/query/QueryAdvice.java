// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.query;

import static io.walbridge.agent.hook.KafkaNames.SEND_RESPONSE;

import io.walbridge.agent.broker.BrokerAdvice;
import io.walbridge.agent.hook.HookModule;
import io.walbridge.agent.hook.WovenMethod;
import net.bytebuddy.asm.Advice;

import java.util.List;

/** The advice for {@link Queries}. It changes only the response to a request that has the agent's tagged field. */
public final class QueryAdvice {
    public static final HookModule MODULE = new HookModule("the queries of the CLI", "io.walbridge.agent.query.Queries", List.of(
            new WovenMethod(SEND_RESPONSE, Responding.class),
            BrokerAdvice.APIS_CREATED));

    private QueryAdvice() {}

    /** Runs before RequestChannel.sendResponse. Only one of its overloads has a second argument, which is the response. */
    static final class Responding {
        @Advice.OnMethodEnter(suppress = Throwable.class)
        static void enter(@Advice.Argument(0) Object request,
                          @Advice.Argument(value = 1, optional = true) Object response) throws Throwable {
            Queries.responding(request, response);
        }
    }
}
