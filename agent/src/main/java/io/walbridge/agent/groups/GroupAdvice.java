// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.groups;

import io.walbridge.agent.broker.BrokerAdvice;
import io.walbridge.agent.hook.HookModule;

import java.util.List;

/** The advice with which the agent finds the group coordinator. It instruments none of the coordinator's classes. */
public final class GroupAdvice {
    public static final HookModule MODULE =
            new HookModule("the backup of groups", "io.walbridge.agent.broker.AuthorizedRequests", List.of(BrokerAdvice.APIS_CREATED));

    private GroupAdvice() {}
}
