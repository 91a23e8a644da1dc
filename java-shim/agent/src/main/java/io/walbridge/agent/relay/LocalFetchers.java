// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.relay;

import com.google.protobuf.InvalidProtocolBufferException;
import io.grpc.Status;
import io.walbridge.agent.broker.TaggedField;
import io.walbridge.agent.relay.hooks.FetchPath;
import io.walbridge.agent.relay.hooks.FetcherPool.FetcherThread;
import io.walbridge.agent.relay.hooks.FollowerFetches;
import io.walbridge.agent.relay.hooks.FollowerLog;
import io.walbridge.agent.relay.hooks.ReplicaFetchers;
import io.walbridge.proto.v1.FetchRequestTag;
import io.walbridge.proto.v1.FetchResponseTag;
import io.walbridge.proto.v1.Routes;
import org.apache.kafka.common.TopicIdPartition;
import org.apache.kafka.common.Uuid;
import org.apache.kafka.common.message.FetchRequestData;
import org.apache.kafka.common.message.FetchResponseData;
import org.apache.kafka.common.message.FetchResponseData.PartitionData;
import org.apache.kafka.common.requests.FetchRequest;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

import java.nio.ByteBuffer;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.TimeoutException;
import java.util.concurrent.atomic.LongAdder;
import java.util.function.BiConsumer;
import java.util.function.Function;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/**
 * Tags the requests of this broker's replica fetchers, and replaces the pointers in their responses with the records.
 * If that fails, Kafka gets no records and asks for the same offsets again, this time without accepting pointers.
 */
final class LocalFetchers implements ReplicaFetchers {
    private static final Pattern THREAD = Pattern.compile("ReplicaFetcherThread-(-?\\d+)-(\\d+)");
    /** This many consecutive failed reads start a cooldown. */
    private static final int MAX_FAILURES = 3;
    /** Stands in for the missing tag if either broker has the relay disabled, or the leader does not run the agent. */
    private static final FetchResponseTag NOTHING_RELAYED =
            FetchResponseTag.newBuilder().setRoutes(Routes.getDefaultInstance()).build();

    private static final Logger LOG = LoggerFactory.getLogger(LocalFetchers.class);

    // The counters of RelayMXBean.
    final LongAdder fetchedBytes = new LongAdder();
    final LongAdder failedFetches = new LongAdder();

    private final RoutingTable routing;
    private final Storage storage;
    private final SegmentReader reader;
    private final FollowerLog log;
    private final Function<Uuid, String> topicNames;
    private final BiConsumer<PartitionData, ByteBuffer> setRecords;
    private final Runnable betweenFetches;
    /** By leader and id of the direct fetcher. */
    private final Map<List<Integer>, LongPoll> longPolls = new ConcurrentHashMap<>();
    /** Null on other threads. */
    private final ThreadLocal<State> states = ThreadLocal.withInitial(this::newState);

    private static final class State {
        final FetcherThread fetcher;
        /** Shared with the twin on the other route. */
        final LongPoll longPoll;
        boolean readFailed;
        int failures;

        State(FetcherThread fetcher, LongPoll longPoll) {
            this.fetcher = fetcher;
            this.longPoll = longPoll;
        }
    }

    /** @param betweenFetches called by each fetcher thread between two fetches */
    LocalFetchers(RoutingTable routing, Storage storage, SegmentReader reader, FollowerLog log,
            Function<Uuid, String> topicNames, BiConsumer<PartitionData, ByteBuffer> setRecords, Runnable betweenFetches) {
        this.routing = routing;
        this.storage = storage;
        this.reader = reader;
        this.log = log;
        this.topicNames = topicNames;
        this.setRecords = setRecords;
        this.betweenFetches = betweenFetches;
    }

    private State newState() {
        Thread thread = Thread.currentThread();
        Matcher name = THREAD.matcher(thread.getName());
        if (!name.matches()) {
            return null;
        }
        var fetcher = new FetcherThread(thread, Integer.parseInt(name.group(2)), Integer.parseInt(name.group(1)));
        List<Integer> pair = List.of(fetcher.leader(), fetcher.isRelayed() ? fetcher.twinId() : fetcher.id());
        return new State(fetcher, longPolls.computeIfAbsent(pair, any -> new LongPoll(System.nanoTime())));
    }

    @Override
    public void betweenFetches() {
        betweenFetches.run();
    }

    @Override
    public void beforeFetch(FetchRequest request) {
        if (!routing.isEnabled()) {
            return;
        }
        State state = states.get();
        FetchRequestData data = request.data();
        if (state == null || request.version() < FetchPath.MIN_VERSION || TaggedField.get(data) != null) {
            return;
        }
        int leader = state.fetcher.leader();
        TaggedField.add(data, FetchRequestTag.newBuilder().setState(routing.state(leader))
                .setRoutesVersion(routing.version(leader)).setReadFailed(state.readFailed).build());
        if (!state.fetcher.isRelayed()) {
            data.setMaxWaitMs(state.longPoll.maxWaitMs(data.maxWaitMs(), System.nanoTime()));
        } else if (!state.readFailed && !routing.relayedTopics(leader).isEmpty()) {
            data.setRackId(FollowerFetches.MARK).setMaxBytes(Math.max(data.maxBytes(), storage.pacing().getFetchBytes()));
        }
    }

    @Override
    public void afterFetch(FetchResponseData response) {
        State state = states.get();
        if (state == null) {
            return;
        }
        state.readFailed = true; // Until the records are in place.
        if (state.fetcher.isRelayed() && !response.responses().isEmpty()) {
            state.longPoll.recordRelayedActivity(System.nanoTime());
        }
        int leader = state.fetcher.leader();
        try {
            byte[] bytes = TaggedField.get(response);
            FetchResponseTag tag = bytes == null ? NOTHING_RELAYED : FetchResponseTag.parseFrom(bytes);
            if (tag.hasRoutes()) {
                routing.update(leader, tag.getRoutes(), tag.getRoutesVersion());
            }
            if (tag.getPointersCount() > 0) {
                resolve(tag, response, leader);
                state.failures = 0;
            }
            state.readFailed = false;
        } catch (InterruptedException e) {
            Thread.currentThread().interrupt();
        } catch (ExecutionException e) {
            failed(state, e.getCause());
        } catch (InvalidProtocolBufferException | TimeoutException | RuntimeException e) {
            failed(state, e);
        }
    }

    @Override
    public Object append(Object partition, Object records, int leaderEpoch) throws Throwable {
        State state = states.get();
        boolean isRelayed = state != null && state.fetcher.isRelayed();
        return isRelayed ? log.appendInParts(partition, records, leaderEpoch) : null;
    }

    private void resolve(FetchResponseTag tag, FetchResponseData response, int leader)
            throws ExecutionException, InterruptedException, TimeoutException {
        List<PartitionData> partitions = new ArrayList<>();
        List<TopicIdPartition> ids = new ArrayList<>();
        for (var topic : response.responses()) {
            String name = topicNames.apply(topic.topicId());
            for (PartitionData partition : topic.partitions()) {
                partitions.add(partition);
                ids.add(new TopicIdPartition(topic.topicId(), partition.partitionIndex(), name));
            }
        }
        ByteBuffer batches = reader.read(Pointers.segments(tag, ids, leader));
        Pointers.split(tag, batches).forEach((index, records) -> setRecords.accept(partitions.get(index), records));
        fetchedBytes.add(batches.remaining());
    }

    private void failed(State state, Throwable cause) {
        failedFetches.increment();
        LOG.debug("Cannot read the stored records of broker {}", state.fetcher.leader(), cause);
        if (storage.failure() == null && ++state.failures >= MAX_FAILURES) {
            state.failures = 0;
            String message = Objects.toString(Status.fromThrowable(cause).getDescription(), cause.getMessage());
            routing.fallBack(state.fetcher.leader(), Reasons.READ_FAILED, "cannot read the stored records: " + message);
        }
    }
}
