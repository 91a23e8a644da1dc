// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.kafka;

import io.walbridge.agent.kafka.FollowerFetches.FetcherId;
import io.walbridge.agent.kafka.FollowerFetches.Offer;
import io.walbridge.agent.kafka.FollowerFetches.Position;
import io.walbridge.agent.kafka.FollowerFetches.Served;
import io.walbridge.proto.v1.AgentResponse;
import io.walbridge.proto.v1.FetchRequestTag;
import io.walbridge.proto.v1.FetchResponseTag;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.Uuid;
import org.apache.kafka.common.acl.AclOperation;
import org.apache.kafka.common.message.FetchResponseData;
import org.apache.kafka.common.replica.ClientMetadata;
import org.apache.kafka.common.requests.AbstractRequest;
import org.apache.kafka.common.requests.DescribeClusterResponse;
import org.apache.kafka.common.requests.FetchRequest;
import org.apache.kafka.common.requests.FetchResponse;
import org.apache.kafka.common.requests.RequestAndSize;
import org.apache.kafka.common.requests.RequestContext;
import org.apache.kafka.common.resource.Resource;
import org.apache.kafka.common.resource.ResourceType;

import java.nio.ByteBuffer;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.function.Supplier;

/**
 * Connects the leader's fetch path to {@link FollowerFetches} (ADR 11). Thread-safe.
 *
 * <p>While Kafka reads and accounts for a fetch, only the size of the read changes, so quotas and metrics see the real
 * records. Pointers replace them at the last moment, in the response to the one request that asked for pointers.
 */
public final class FetchPath {
    /** The first Fetch version with topic ids. */
    public static final short MIN_VERSION = 13;

    private final KafkaHooks hooks;
    private final KafkaHooks.ForRelay relay;
    private final FollowerFetches fetches;
    private final Supplier<AgentResponse> status;
    /**
     * Passes a read to the next call of updateFollowerFetchState, which clears it. All other state is passed through
     * the advice, because fetchRecords is re-entrant: a follower's fetch completes those of consumers.
     */
    private final ThreadLocal<Read> updating = new ThreadLocal<>();

    /** One call of fetchRecords. */
    record Read(FetchPath path, Object partition, Offer offer) {}

    FetchPath(KafkaHooks hooks, KafkaHooks.ForRelay relay, FollowerFetches fetches, Supplier<AgentResponse> status) {
        this.hooks = hooks;
        this.relay = relay;
        this.fetches = fetches;
        this.status = status;
    }

    /** Returns null unless the FetchParams are those of a follower's marked request. */
    private FetcherId markedFetcher(Object params) throws Throwable {
        int replicaId = (int) relay.fetchReplicaId.invokeExact(params);
        if (replicaId < 0) {
            return null;
        }
        Optional<?> metadata = (Optional<?>) (Object) relay.fetchClient.invokeExact(params);
        return metadata.orElse(null) instanceof ClientMetadata client && FollowerFetches.MARK.equals(client.rackId())
                ? new FetcherId(replicaId, client.clientId()) : null;
    }

    Read beforeRead(Object partition, Object params, FetchRequest.PartitionData data, boolean isFirstRead)
            throws Throwable {
        FetcherId fetcher = markedFetcher(params);
        if (fetcher == null) {
            return null;
        }
        int index = ((TopicPartition) (Object) hooks.topicPartition.invokeExact(partition)).partition();
        Offer offer = fetches.offer(fetcher, params, isFirstRead, (int) relay.fetchMaxBytes.invokeExact(params),
                new Position(data.topicId, index, data.currentLeaderEpoch.orElse(-1), data.fetchOffset),
                () -> isReadable(partition, data.fetchOffset));
        if (offer == null) {
            return null;
        }
        Read read = new Read(this, partition, offer);
        updating.set(read);
        return read;
    }

    private boolean isReadable(Object partition, long offset) {
        return HookCallException.call(() -> {
            Object log = (Object) hooks.leaderLogIfLocal.invokeExact(partition);
            return !(boolean) hooks.isDefined.invokeExact(log)
                    || (long) hooks.logEndOffset.invokeExact((Object) hooks.get.invokeExact(log)) != offset;
        });
    }

    long offeredEnd(Object partition, long logEndOffset) {
        Read read = updating.get();
        updating.set(null);
        return read != null && read.partition == partition ? read.offer.endOffset(logEndOffset) : logEndOffset;
    }

    /** @param info the LogReadInfo, or null if Kafka rejected the read */
    void afterRead(Read read, Object info) throws Throwable {
        updating.set(null);
        if (info != null) {
            Object records = (Object) hooks.fetchedRecords.invokeExact((Object) relay.fetchedData.invokeExact(info));
            if (hooks.fileRecords.isInstance(records)) { // Otherwise it is the shared MemoryRecords.EMPTY.
                read.offer.read(records);
            }
        }
    }

    boolean mustWait(Object params) throws Throwable {
        FetcherId fetcher = markedFetcher(params);
        return fetcher != null && fetches.mustWait(fetcher, params);
    }

    void beforeResponse(Object kafkaApis, Object request, Object response) throws Throwable {
        if (!(response instanceof FetchResponse || response instanceof DescribeClusterResponse)) {
            return;
        }
        AbstractRequest body = ((RequestAndSize) (Object) relay.bodyAndSize.invokeExact(request)).request;
        RequestContext context = (RequestContext) (Object) relay.context.invokeExact(request);
        if (body instanceof FetchRequest fetch) {
            if (fetch.isFromFollower() && fetch.version() >= MIN_VERSION) {
                serveFollower(kafkaApis, context, fetch, ((FetchResponse) response).data());
            }
        } else if (response instanceof DescribeClusterResponse cluster && TaggedField.get(body.data()) != null) {
            TaggedField.add(cluster.data(), isAuthorized(kafkaApis, context, AclOperation.DESCRIBE) ? status.get()
                    : AgentResponse.newBuilder().setDenied(true).build());
        }
    }

    private void serveFollower(Object kafkaApis, RequestContext context, FetchRequest request,
            FetchResponseData response) throws Throwable {
        List<FetchResponseData.PartitionData> partitions = new ArrayList<>();
        List<Served> served = new ArrayList<>();
        for (var topic : response.responses()) {
            if (topic.topicId().equals(Uuid.METADATA_TOPIC_ID)) {
                return; // This node is also a controller, and the request is from a Raft client.
            }
            for (var partition : topic.partitions()) {
                int bytes = FetchResponse.recordsSize(partition);
                if (bytes > 0) {
                    served.add(new Served(topic.topicId(), partitions.size(),
                            (Object) relay.getRecords.invokeExact((Object) partition), bytes));
                }
                partitions.add(partition);
            }
        }
        // Kafka returns records to a replica only if it has ClusterAction.
        byte[] tag = TaggedField.get(request.data());
        if (served.isEmpty() && (tag == null || !isAuthorized(kafkaApis, context, AclOperation.CLUSTER_ACTION))) {
            return;
        }
        FetchResponseTag reply = fetches.respond(new FetcherId(request.replicaId(), context.clientId()),
                tag == null ? null : FetchRequestTag.parseFrom(tag), FollowerFetches.MARK.equals(request.rackId()),
                served);
        if (reply != null) {
            TaggedField.add(response, reply); // First, so that a failure leaves the records in place.
            reply.getPointersList().forEach(pointer ->
                    setRecords(partitions.get(pointer.getPartition()), ByteBuffer.allocate(0)));
        }
    }

    private boolean isAuthorized(Object kafkaApis, RequestContext context, AclOperation operation) throws Throwable {
        // Kafka has already logged its own check of a fetch.
        boolean log = operation != AclOperation.CLUSTER_ACTION;
        return (boolean) relay.authorize.invokeExact((Object) relay.authHelper.invokeExact(kafkaApis), (Object) context,
                (Object) operation, (Object) ResourceType.CLUSTER, (Object) Resource.CLUSTER_NAME, log, log, 1);
    }

    /** Replaces the records of a response's partition. Kafka 4.3 moved the record classes. */
    public void setRecords(FetchResponseData.PartitionData partition, ByteBuffer batches) {
        HookCallException.call(() -> (Object) relay.setRecords.invokeExact((Object) partition,
                (Object) hooks.readableRecords.invokeExact((Object) batches)));
    }
}
