// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.query;

import io.walbridge.agent.broker.AuthorizedRequests;
import io.walbridge.agent.broker.TaggedField;
import io.walbridge.agent.hook.HookMismatchException;
import io.walbridge.proto.v1.AgentRequest;
import io.walbridge.proto.v1.AgentResponse;
import org.apache.kafka.common.acl.AclOperation;
import org.apache.kafka.common.requests.DescribeClusterResponse;

/**
 * Responds to the CLI's queries. A query is a DescribeCluster request with an {@link AgentRequest} in a tagged field. This class
 * adds an {@link AgentResponse} to Kafka's response. Thread-safe.
 */
public final class Queries implements AutoCloseable {
    /** The instance that {@link #responding} uses. It is null before the agent has started, and after it has stopped. */
    private static volatile Queries active;

    private final AuthorizedRequests requests;
    private final Handler handler;

    /** Builds the responses to authorized queries. It runs on Kafka's request threads, so it must not block. */
    public interface Handler {
        /** Returns a serialized {@link AgentResponse}. */
        byte[] handle(AgentRequest query);
    }

    private Queries(AuthorizedRequests requests, Handler handler) {
        this.requests = requests;
        this.handler = handler;
    }

    /** Starts to respond to queries, until the result is closed. */
    public static Queries start(ClassLoader kafkaLoader, Handler handler) throws HookMismatchException {
        Queries queries = new Queries(new QueryHooks(kafkaLoader).requests, handler);
        active = queries;
        return queries;
    }

    /**
     * Called before the broker serializes a response, by the code that {@link QueryAdvice} inserts into Kafka.
     *
     * @param response null in the overload of Kafka's method that has no such argument
     */
    public static void responding(Object request, Object response) throws Throwable {
        Queries queries = active;
        if (queries != null && response instanceof DescribeClusterResponse cluster) {
            queries.respond(request, cluster);
        }
    }

    private void respond(Object request, DescribeClusterResponse response) throws Throwable {
        byte[] query = TaggedField.get(requests.body(request).data());
        if (query == null) {
            return;
        }
        if (requests.isAuthorized(request, AclOperation.DESCRIBE, /* isLogged= */ true)) {
            TaggedField.add(response.data(), handler.handle(AgentRequest.parseFrom(query)));
        } else {
            TaggedField.add(response.data(), AgentResponse.newBuilder().setDenied(true).build());
        }
    }

    @Override
    public void close() {
        active = null;
    }
}
