// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.groups;

import static io.walbridge.agent.hook.KafkaClass.named;
import static io.walbridge.agent.hook.KafkaNames.KAFKA_APIS;

import io.walbridge.agent.hook.HookMismatchException;
import io.walbridge.agent.hook.HookResolver;
import io.walbridge.agent.hook.KafkaClass;

import java.lang.invoke.MethodHandle;
import java.util.List;
import java.util.concurrent.CompletableFuture;

/** The members of Kafka's group coordinator, and those of its messages that the oldest supported versions lack. */
public final class GroupHooks extends HookResolver {
    private static final KafkaClass COORDINATOR = named("org.apache.kafka.coordinator.group.GroupCoordinator");
    private static final String MESSAGES = "org.apache.kafka.common.message.";

    private final Class<?> coordinatorType = type(COORDINATOR);
    private final Class<?> listRequest = type(MESSAGES + "ListGroupsRequestData");
    private final Class<?> fetchRequest = type(MESSAGES + "OffsetFetchRequestData$OffsetFetchRequestGroup");
    private final Class<?> earlyContext = type("org.apache.kafka.common.requests.RequestContext");
    /** Kafka 4.1 changed the type of the coordinator's first parameter. */
    private final boolean isBefore41 = hasListGroups(earlyContext);
    private final Class<?> context = isBefore41 ? earlyContext : type("org.apache.kafka.server.authorizer.AuthorizableRequestContext");

    final MethodHandle coordinator = method(type(KAFKA_APIS), "groupCoordinator", coordinatorType);
    final MethodHandle partitionFor = method(coordinatorType, "partitionFor", int.class, String.class);
    final MethodHandle listGroups = method(coordinatorType, "listGroups", CompletableFuture.class, context, listRequest);
    final MethodHandle fetchOffsets = method(coordinatorType, "fetchOffsets", CompletableFuture.class, context, fetchRequest, boolean.class);
    /** From Kafka 4.3 on, fetchOffsets returns all offsets if the request has no list of topics. */
    final MethodHandle fetchAllOffsets =
            method(COORDINATOR.member("fetchAllOffsets").or("fetchOffsets"), CompletableFuture.class, context, fetchRequest, boolean.class);
    /** Null before Kafka 4.1. */
    final MethodHandle setTopicId = isBefore41 ? null : method(type(MESSAGES + "OffsetFetchRequestData$OffsetFetchRequestTopics"),
            "setTopicId", Object.class, type("org.apache.kafka.common.Uuid"));
    /** Null before Kafka 4.1. */
    final Share share = isBefore41 ? null : new Share();

    /** @throws HookMismatchException naming the first hook that is not as expected */
    public GroupHooks(ClassLoader loader) throws HookMismatchException {
        super(loader);
        requireWoven(GroupAdvice.MODULE);
    }

    private boolean hasListGroups(Class<?> contextType) {
        try {
            coordinatorType.getMethod("listGroups", contextType, listRequest);
            return true;
        } catch (NoSuchMethodException e) {
            return false;
        }
    }

    /** The request for a share group's start offsets, and its response. */
    final class Share {
        private static final String RESPONSE = MESSAGES + "DescribeShareGroupOffsetsResponseData$DescribeShareGroupOffsetsResponse";

        private final Class<?> request = type(MESSAGES + "DescribeShareGroupOffsetsRequestData$DescribeShareGroupOffsetsRequestGroup");
        final MethodHandle newRequest = constructor(request);
        final MethodHandle setGroupId = method(request, "setGroupId", request, String.class);
        final MethodHandle describe = method(coordinatorType, "describeShareGroupAllOffsets", CompletableFuture.class, context, request);

        private final Class<?> group = type(RESPONSE + "Group");
        final MethodHandle groupError = method(group, "errorCode", short.class);
        final MethodHandle topics = method(group, "topics", List.class);

        private final Class<?> topic = type(RESPONSE + "Topic");
        final MethodHandle topicName = method(topic, "topicName", String.class);
        final MethodHandle topicId = method(topic, "topicId", type("org.apache.kafka.common.Uuid"));
        final MethodHandle partitions = method(topic, "partitions", List.class);

        private final Class<?> partition = type(RESPONSE + "Partition");
        final MethodHandle partitionIndex = method(partition, "partitionIndex", int.class);
        final MethodHandle startOffset = method(partition, "startOffset", long.class);
        final MethodHandle partitionError = method(partition, "errorCode", short.class);

        private Share() throws HookMismatchException {}
    }
}
