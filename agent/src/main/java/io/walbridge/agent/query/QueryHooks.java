// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.query;

import io.walbridge.agent.broker.AuthorizedRequests;
import io.walbridge.agent.hook.HookMismatchException;
import io.walbridge.agent.hook.HookResolver;

/** The members of Kafka that {@link Queries} uses. */
public final class QueryHooks extends HookResolver {
    final AuthorizedRequests requests;

    /** @throws HookMismatchException naming the first hook that is not as expected */
    public QueryHooks(ClassLoader loader) throws HookMismatchException {
        super(loader);
        requests = new AuthorizedRequests(loader);
        requireWoven(QueryAdvice.MODULE);
        requireSendResponse();
    }
}
