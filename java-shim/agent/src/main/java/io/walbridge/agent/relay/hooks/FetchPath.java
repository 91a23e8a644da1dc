// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.relay.hooks;

import io.walbridge.agent.broker.AuthorizedRequests;
import io.walbridge.agent.broker.LogHooks;
import io.walbridge.agent.broker.TaggedField;
import io.walbridge.agent.hook.HookCallException;
import io.walbridge.agent.relay.hooks.FollowerFetches.FetcherId;
import io.walbridge.agent.relay.hooks.FollowerFetches.Offer;
import io.walbridge.agent.relay.hooks.FollowerFetches.Position;
import io.walbridge.agent.relay.hooks.FollowerFetches.Served;
import io.walbridge.proto.v1.FetchRequestTag;
import io.walbridge.proto.v1.FetchResponseTag;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.Uuid;
import org.apache.kafka.common.acl.AclOperation;
import org.apache.kafka.common.message.FetchResponseData;
import org.apache.kafka.common.replica.ClientMetadata;
import org.apache.kafka.common.requests.FetchRequest;
import org.apache.kafka.common.requests.FetchResponse;

import java.nio.ByteBuffer;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;

/**
 * Connects the leader's fetch path to {@link FollowerFetches} (ADR 11). Thread-safe.
 *
 * <p>While Kafka reads and accounts for a fetch, only the size of the read changes, so quotas and metrics see the real
 * records. Pointers replace them at the last moment, in the response to the one request that asked for pointers.
 */
public final class FetchPath {
    /** The first Fetch version with topic ids. */
    public static final short MIN_VERSION = 13;

    private final LogHooks hooks;
    private final RelayHooks relay;
    private final FollowerFetches fetches;
    private final AuthorizedRequests requests;
    /**
     * Passes a read to the next call of updateFollowerFetchState, which clears it. All other state is passed through
     * the advice, because fetchRecords is re-entrant: a follower's fetch completes those of consumers.
     */
    private final ThreadLocal<Read> updating = new ThreadLocal<>();

    /** One call of fetchRecords. */
    record Read(FetchPath path, Object partition, Offer offer) {}

    FetchPath(LogHooks hooks, RelayHooks relay, AuthorizedRequests requests, FollowerFetches fetches) {
        this.hooks = hooks;
        this.relay = relay;
        this.fetches = fetches;
        this.requests = requests;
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
                read.offer.onRead(records);
            }
        }
    }

    boolean mustWait(Object params) throws Throwable {
        FetcherId fetcher = markedFetcher(params);
        return fetcher != null && fetches.mustWait(fetcher, params);
    }

    void beforeResponse(Object request, Object response) throws Throwable {
        if (response instanceof FetchResponse fetched && requests.body(request) instanceof FetchRequest fetch
                && fetch.isFromFollower() && fetch.version() >= MIN_VERSION) {
            serveFollower(request, fetch, fetched.data());
        }
    }

    private void serveFollower(Object envelope, FetchRequest request, FetchResponseData response) throws Throwable {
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
        // Kafka returns records to a replica only if it has ClusterAction, and has already logged that check.
        byte[] tag = TaggedField.get(request.data());
        if (served.isEmpty() && (tag == null || !requests.isAuthorized(envelope, AclOperation.CLUSTER_ACTION, false))) {
            return;
        }
        FetchResponseTag reply = fetches.respond(new FetcherId(request.replicaId(), requests.context(envelope).clientId()),
                tag == null ? null : FetchRequestTag.parseFrom(tag), FollowerFetches.MARK.equals(request.rackId()),
                served);
        if (reply != null) {
            TaggedField.add(response, reply); // First, so that a failure leaves the records in place.
            reply.getPointersList().forEach(pointer ->
                    setRecords(partitions.get(pointer.getPartition()), ByteBuffer.allocate(0)));
        }
    }

    /** Replaces the records of a response's partition. Kafka 4.3 moved the record classes. */
    public void setRecords(FetchResponseData.PartitionData partition, ByteBuffer batches) {
        HookCallException.call(() -> (Object) relay.setRecords.invokeExact((Object) partition,
                (Object) hooks.readableRecords.invokeExact((Object) batches)));
    }
}
