// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.pipelining;

import io.walbridge.agent.hook.HookMismatchException;
import io.walbridge.agent.hook.HookResolver;
import org.apache.kafka.common.Uuid;

import java.lang.invoke.MethodHandle;
import java.util.Map;

/** The members of Kafka that produce pipelining uses, besides the {@link BrokerHooks}. */
public final class PipelineHooks extends HookResolver {
    private final Class<?> request = networkType("Request");
    final Class<?> startThrottling = networkType("StartThrottlingResponse");
    final Class<?> endThrottling = networkType("EndThrottlingResponse");
    final MethodHandle requestOf = method(networkType("Response"), "request", request);
    final MethodHandle completedReceives =
            getter(type("org.apache.kafka.common.network.Selector"), "completedReceives", Map.class);
    /** Null before Kafka 4.1. */
    final MethodHandle topicId;

    /** @throws HookMismatchException naming the first hook that is not as expected */
    public PipelineHooks(ClassLoader loader) throws HookMismatchException {
        super(loader);
        woven(PipelineAdvice.MODULE);
        Class<?> topic = type("org.apache.kafka.common.message.ProduceRequestData$TopicProduceData");
        topicId = declares(topic, "topicId") ? method(topic, "topicId", Uuid.class) : null;
    }
}
