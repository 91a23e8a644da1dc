// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.pipelining;

import io.walbridge.agent.hook.HookMismatchException;
import io.walbridge.agent.hook.HookResolver;
import org.apache.kafka.common.Uuid;

import java.lang.invoke.MethodHandle;
import java.util.Map;

/** The members of Kafka that read and answer pipelined requests. Pipelining also needs the Requests. */
public final class PipelineHooks extends HookResolver {
    // The entries of a network thread's response queue that start and end the throttling of a connection. They send nothing.
    final Class<?> startThrottling = networkType("StartThrottlingResponse");
    final Class<?> endThrottling = networkType("EndThrottlingResponse");
    /** Returns the request to which an entry of the response queue belongs. */
    final MethodHandle requestOf = method(networkType("Response"), "request", networkType("Request"));
    /** Returns the requests that a network thread has read in its latest poll, by connection id. */
    final MethodHandle completedReceives =
            getter(type("org.apache.kafka.common.network.Selector"), "completedReceives", Map.class);
    /** Returns the id of a topic in a produce request. It is null before Kafka 4.1, whose requests have only names. */
    final MethodHandle topicId;

    /** @throws HookMismatchException naming the first hook that is not as expected */
    public PipelineHooks(ClassLoader loader) throws HookMismatchException {
        super(loader);
        requireWoven(PipelineAdvice.MODULE);
        Class<?> topic = type("org.apache.kafka.common.message.ProduceRequestData$TopicProduceData");
        topicId = declares(topic, "topicId") ? method(topic, "topicId", Uuid.class) : null;
    }
}
