// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.broker;

import io.walbridge.agent.hook.HookMismatchException;
import io.walbridge.agent.hook.HookResolver;
import org.apache.kafka.common.requests.AbstractRequest;
import org.apache.kafka.common.requests.RequestAndSize;
import org.apache.kafka.common.requests.RequestContext;

import java.lang.invoke.MethodHandle;

/**
 * Reads the requests that the broker has received. A "request" argument is the Request of Kafka's request channel, which holds
 * the parsed request together with its connection's context. Thread-safe.
 */
public class Requests extends HookResolver {
    private final Class<?> requestType = networkType("Request");
    final Class<?> contextType = type("org.apache.kafka.common.requests.RequestContext");
    private final MethodHandle context = method(requestType, "context", contextType);
    private final MethodHandle bodyAndSize =
            getter(requestType, "bodyAndSize", type("org.apache.kafka.common.requests.RequestAndSize"));
    private final MethodHandle threadCurrentRequest = getter(type("kafka.server.KafkaRequestHandler$"),
            "kafka$server$KafkaRequestHandler$$threadCurrentRequest", ThreadLocal.class);

    /** @throws HookMismatchException naming the first hook that is not as expected */
    public Requests(ClassLoader loader) throws HookMismatchException {
        super(loader);
    }

    /**
     * Returns the request that this thread is handling, or null if it is not a request handler. A transaction's records are
     * appended in a later callback, during which this method also returns their request.
     */
    public Object current() throws Throwable {
        ThreadLocal<?> currentRequest = (ThreadLocal<?>) (Object) threadCurrentRequest.invokeExact();
        return currentRequest.get();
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
}
