// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.groups;

import static io.walbridge.agent.hook.HookCallException.call;

import io.walbridge.agent.broker.AuthorizedRequests;
import io.walbridge.agent.hook.HookCallException;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.Uuid;
import org.apache.kafka.common.message.ListGroupsRequestData;
import org.apache.kafka.common.message.ListGroupsResponseData;
import org.apache.kafka.common.message.OffsetFetchRequestData.OffsetFetchRequestGroup;
import org.apache.kafka.common.message.OffsetFetchRequestData.OffsetFetchRequestTopics;
import org.apache.kafka.common.message.OffsetFetchResponseData.OffsetFetchResponseGroup;
import org.apache.kafka.common.message.OffsetFetchResponseData.OffsetFetchResponsePartitions;
import org.apache.kafka.common.message.OffsetFetchResponseData.OffsetFetchResponseTopics;
import org.apache.kafka.common.protocol.ApiKeys;
import org.apache.kafka.common.protocol.Errors;
import org.apache.kafka.common.requests.RequestContext;
import org.apache.kafka.common.requests.RequestHeader;
import org.apache.kafka.common.security.auth.KafkaPrincipal;

import java.lang.invoke.MethodHandle;
import java.net.InetAddress;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Future;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;

/**
 * Calls the coordinator as KafkaApis does after it has authorized an admin client's request: without any lock, and only to read. Use it
 * only after the broker has started.
 */
public final class KafkaGroupCoordinator implements GroupCoordinator {
    private static final Duration TIMEOUT = Duration.ofSeconds(5);
    /** The first version of OffsetFetch that has a list of groups. */
    private static final short FETCH_VERSION = 8;
    private static final String CLIENT_ID = "walbridge";

    private final GroupHooks hooks;
    /** The coordinator authorizes nothing, so the principal has no effect. */
    private final Object context = new RequestContext(new RequestHeader(ApiKeys.OFFSET_FETCH, FETCH_VERSION, CLIENT_ID, 0), CLIENT_ID,
            InetAddress.getLoopbackAddress(), KafkaPrincipal.ANONYMOUS, null, null, null, /* fromPrivilegedListener= */ false);

    public KafkaGroupCoordinator(GroupHooks hooks) {
        this.hooks = hooks;
    }

    @Override
    public int partitionFor(String group) {
        return call(() -> (int) hooks.partitionFor.invokeExact(coordinator(), (Object) group));
    }

    @Override
    public List<Group> listGroups() throws InterruptedException {
        Object request = new ListGroupsRequestData();
        var response = (ListGroupsResponseData) await(() -> (Object) hooks.listGroups.invokeExact(coordinator(), context, request));
        check(response.errorCode());
        return response.groups().stream().map(group -> new Group(group.groupId(), "share".equalsIgnoreCase(group.groupType()))).toList();
    }

    @Override
    public List<TopicOffsets> offsets(Group group, Map<String, Uuid> topics) throws InterruptedException {
        return group.isShare() ? startOffsets(group.name(), topics) : committedOffsets(group.name(), topics);
    }

    private List<TopicOffsets> committedOffsets(String group, Map<String, Uuid> topics) throws InterruptedException {
        List<OffsetFetchResponseTopics> wanted =
                fetch(hooks.fetchAllOffsets, group, null).stream().filter(topic -> topics.containsKey(topic.name())).toList();
        // That response has no topic ids. If it gets them, the coordinator returns -1 for the offsets of an earlier topic with the same name.
        if (hooks.setTopicId != null && !wanted.isEmpty()) {
            wanted = fetch(hooks.fetchOffsets, group, wanted.stream().map(topic -> requestWithId(topic, topics.get(topic.name()))).toList());
        }
        return wanted.stream().map(topic -> convert(topic, topics.get(topic.name()))).toList();
    }

    /** @param topics is null for all topics */
    private List<OffsetFetchResponseTopics> fetch(MethodHandle method, String group, List<OffsetFetchRequestTopics> topics)
            throws InterruptedException {
        Object request = new OffsetFetchRequestGroup().setGroupId(group).setTopics(topics);
        var response =
                (OffsetFetchResponseGroup) await(() -> (Object) method.invokeExact(coordinator(), context, request, /* requireStable= */ false));
        check(response.errorCode());
        return response.topics();
    }

    private OffsetFetchRequestTopics requestWithId(OffsetFetchResponseTopics topic, Uuid id) {
        List<Integer> partitions = topic.partitions().stream().map(OffsetFetchResponsePartitions::partitionIndex).toList();
        Object request = new OffsetFetchRequestTopics().setName(topic.name()).setPartitionIndexes(partitions);
        return (OffsetFetchRequestTopics) call(() -> (Object) hooks.setTopicId.invokeExact(request, (Object) id));
    }

    private static TopicOffsets convert(OffsetFetchResponseTopics topic, Uuid id) {
        List<Offset> offsets = new ArrayList<>(topic.partitions().size());
        boolean hasError = false;
        for (OffsetFetchResponsePartitions partition : topic.partitions()) {
            hasError |= partition.errorCode() != Errors.NONE.code();
            String metadata = Objects.requireNonNullElse(partition.metadata(), "");
            offsets.add(new Offset(partition.partitionIndex(), partition.committedOffset(), partition.committedLeaderEpoch(), metadata));
        }
        return new TopicOffsets(id, offsets, hasError);
    }

    private List<TopicOffsets> startOffsets(String group, Map<String, Uuid> topics) throws InterruptedException {
        GroupHooks.Share share = hooks.share;
        if (share == null) {
            throw new KafkaException("the offsets of share groups can only be read from Kafka 4.1 on");
        }
        Object response = await(() -> {
            Object request = (Object) share.setGroupId.invokeExact((Object) share.newRequest.invokeExact(), (Object) group);
            return (Object) share.describe.invokeExact(coordinator(), context, request);
        });
        return call(() -> {
            check((short) share.groupError.invokeExact(response));
            List<TopicOffsets> wanted = new ArrayList<>();
            for (Object topic : (List<?>) (Object) share.topics.invokeExact(response)) {
                Uuid id = (Uuid) (Object) share.topicId.invokeExact(topic);
                if (id.equals(topics.get((String) (Object) share.topicName.invokeExact(topic)))) {
                    wanted.add(convertShared(topic, id));
                }
            }
            return wanted;
        });
    }

    /** A share partition's leader epoch is not that of its last record, so a recovery must not move the offset back to that epoch's end. */
    private TopicOffsets convertShared(Object topic, Uuid id) throws Throwable {
        GroupHooks.Share share = hooks.share;
        List<Offset> offsets = new ArrayList<>();
        boolean hasError = false;
        for (Object partition : (List<?>) (Object) share.partitions.invokeExact(topic)) {
            hasError |= (short) share.partitionError.invokeExact(partition) != Errors.NONE.code();
            int index = (int) share.partitionIndex.invokeExact(partition);
            offsets.add(new Offset(index, (long) share.startOffset.invokeExact(partition), /* leaderEpoch= */ -1, ""));
        }
        return new TopicOffsets(id, offsets, hasError);
    }

    private Object coordinator() throws Throwable {
        return (Object) hooks.coordinator.invokeExact(AuthorizedRequests.kafkaApis());
    }

    /** Makes a call that returns a future, and waits for its result. */
    private static Object await(HookCallException.Call<Object> request) throws InterruptedException {
        try {
            return ((Future<?>) call(request)).get(TIMEOUT.toMillis(), TimeUnit.MILLISECONDS);
        } catch (ExecutionException e) {
            throw new KafkaException(e.getCause());
        } catch (TimeoutException e) {
            throw new KafkaException("the coordinator has not responded for " + TIMEOUT.toSeconds() + " s", e);
        }
    }

    private static void check(short errorCode) {
        if (errorCode != Errors.NONE.code()) {
            throw new KafkaException("the coordinator has returned " + Errors.forCode(errorCode));
        }
    }
}
