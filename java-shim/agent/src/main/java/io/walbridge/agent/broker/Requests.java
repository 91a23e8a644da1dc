// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.broker;

import io.walbridge.agent.hook.HookMismatchException;
import io.walbridge.agent.hook.HookResolver;
import org.apache.kafka.common.acl.AclOperation;
import org.apache.kafka.common.requests.AbstractRequest;
import org.apache.kafka.common.requests.RequestAndSize;
import org.apache.kafka.common.requests.RequestContext;
import org.apache.kafka.common.resource.Resource;
import org.apache.kafka.common.resource.ResourceType;

import java.lang.invoke.MethodHandle;

/** Reads and authorizes the broker's requests. A feature that authorizes must have the advice {@link BrokerAdvice#APIS_CREATED}. */
public final class Requests extends HookResolver {
    private static volatile Object kafkaApis;

    // Both classes moved in 4.4.
    private final Class<?> request = networkType("Request");
    private final Class<?> auth = type("kafka.server.AuthHelper", "org.apache.kafka.server.AuthHelper");
    private final Class<?> requestContext = type("org.apache.kafka.common.requests.RequestContext");
    private final MethodHandle context = method(request, "context", requestContext);
    private final MethodHandle bodyAndSize =
            getter(request, "bodyAndSize", type("org.apache.kafka.common.requests.RequestAndSize"));
    private final MethodHandle current = getter(type("kafka.server.KafkaRequestHandler$"),
            "kafka$server$KafkaRequestHandler$$threadCurrentRequest", ThreadLocal.class);
    private final MethodHandle authHelper = method(type("kafka.server.KafkaApis"), "authHelper", auth);
    private final MethodHandle authorize = method(auth, "authorize", boolean.class, requestContext,
            type("org.apache.kafka.common.acl.AclOperation"), type("org.apache.kafka.common.resource.ResourceType"),
            String.class, boolean.class, boolean.class, int.class);

    /** @throws HookMismatchException naming the first hook that is not as expected */
    public Requests(ClassLoader loader) throws HookMismatchException {
        super(loader);
    }

    /** Called by the advice. */
    public static void apisCreated(Object apis) {
        kafkaApis = apis;
    }

    /** Returns the request of this handler thread, also while it appends a transaction's records later; otherwise null. */
    public Object current() throws Throwable {
        return ((ThreadLocal<?>) (Object) current.invokeExact()).get();
    }

    public RequestContext context(Object request) throws Throwable {
        return (RequestContext) (Object) context.invokeExact(request);
    }

    public AbstractRequest body(Object request) throws Throwable {
        return bodyAndSize(request).request;
    }

    public RequestAndSize bodyAndSize(Object request) throws Throwable {
        return (RequestAndSize) (Object) bodyAndSize.invokeExact(request);
    }

    /** Whether the request's principal may apply an operation to the cluster. */
    public boolean isAuthorized(Object request, AclOperation operation, boolean log) throws Throwable {
        return (boolean) authorize.invokeExact((Object) authHelper.invokeExact(kafkaApis), (Object) context(request),
                (Object) operation, (Object) ResourceType.CLUSTER, (Object) Resource.CLUSTER_NAME, log, log, 1);
    }
}
