// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.accounting;

import io.walbridge.agent.accounting.TrafficTable.Counter;
import io.walbridge.agent.broker.BrokerHooks;
import io.walbridge.agent.broker.BrokerMetadata;
import io.walbridge.agent.broker.Requests;
import io.walbridge.agent.broker.TaggedField;
import io.walbridge.agent.broker.TopicRules;
import io.walbridge.agent.hook.HookMismatchException;
import io.walbridge.agent.selector.Zones;
import io.walbridge.agent.worker.LogThrottle;
import io.walbridge.agent.worker.Threads;
import io.walbridge.agent.worker.WorkerLoop;
import io.walbridge.proto.v1.AgentRequest;
import io.walbridge.proto.v1.AgentResponse;
import io.walbridge.proto.v1.ClientTraffic;
import io.walbridge.proto.v1.Direction;
import io.walbridge.proto.v1.FetchResponseTag;
import io.walbridge.proto.v1.Pointer;
import io.walbridge.proto.v1.TrafficAccount;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.Uuid;
import org.apache.kafka.common.acl.AclOperation;
import org.apache.kafka.common.message.FetchResponseData;
import org.apache.kafka.common.message.ShareFetchResponseData;
import org.apache.kafka.common.requests.DescribeClusterResponse;
import org.apache.kafka.common.requests.FetchRequest;
import org.apache.kafka.common.requests.FetchResponse;
import org.apache.kafka.common.requests.ProduceRequest;
import org.apache.kafka.common.requests.RequestContext;
import org.apache.kafka.common.requests.ShareFetchResponse;

import java.io.IOException;
import java.time.Duration;
import java.util.Collection;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.concurrent.ThreadLocalRandom;
import java.util.concurrent.TimeUnit;
import java.util.function.Supplier;

/**
 * Attributes the broker's traffic to directions, zones, topics and clients, and answers the queries of {@code walbridge
 * savings} and {@code status --cluster}. It counts only records that Kafka has appended or returned, so a client without
 * authorization has no effect. Thread-safe.
 */
public final class Accounting implements AutoCloseable {
    private static final long REFRESH_NANOS = TimeUnit.SECONDS.toNanos(1);
    /** The first Fetch version with a preferred read replica. */
    private static final short REDIRECTING_VERSION = 11;
    private static final List<String> SETTINGS =
            List.of("remote.log.wal.storage.system.enable", TopicRules.TOPICS, Zones.SELECTOR, Zones.SUBNETS);

    private final long instance = ThreadLocalRandom.current().nextLong();
    private final long startedAt = System.nanoTime();
    private final TrafficTable table = new TrafficTable(System::nanoTime);
    private final ClientWindow window = new ClientWindow();
    private final BrokerHooks broker;
    private final AccountingHooks hooks;
    private final Requests requests;
    private final BrokerMetadata metadata;
    private final Zones zones;
    private final Supplier<AgentResponse> relayStatus;
    private final BatchSampler sampler;
    private final WorkerLoop worker = new WorkerLoop(this::work, new LogThrottle(Duration.ofMinutes(10)));

    /** This broker's rack, or "". */
    private final String zone;

    private volatile Map<Integer, String> racks = Map.of();
    private volatile ClientTraffic clients = ClientTraffic.getDefaultInstance();
    private long refreshAt = startedAt;

    /**
     * Starts counting.
     *
     * @param relayStatus must not block
     */
    public Accounting(BrokerHooks broker, Object replicaManager, Zones zones, Supplier<AgentResponse> relayStatus)
            throws HookMismatchException {
        this.broker = broker;
        this.zones = zones;
        this.relayStatus = relayStatus;
        hooks = new AccountingHooks(replicaManager.getClass().getClassLoader());
        requests = new Requests(replicaManager.getClass().getClassLoader());
        metadata = new BrokerMetadata(broker, replicaManager);
        zone = Objects.toString(metadata.config().originals().get("broker.rack"), "").trim();
        sampler = new BatchSampler(broker, hooks);
        Threads.factory("walbridge-accounting-", getClass().getClassLoader()).newThread(worker).start();
        AccountingEvents.accounting = this;
    }

    private void work() throws InterruptedException {
        long now = System.nanoTime();
        if (now - refreshAt >= 0) {
            refreshAt = now + REFRESH_NANOS;
            racks = metadata.racks();
            clients = window.add(table.totals(), zone, now).setSelectorEnabled(zones.isSelectorEnabled()).build();
        }
        sampler.inspectNext(refreshAt - now);
    }

    /** Returns the sums for producers and consumers, which are up to a second old. */
    public ClientTraffic clients() {
        return clients;
    }

    void countProduce(Object partition, Object records) throws Throwable {
        Object request = requests.current();
        if (request == null || !(requests.body(request) instanceof ProduceRequest produce)) {
            return;
        }
        RequestContext context = requests.context(request);
        String topic = ((TopicPartition) (Object) broker.topicPartition.invokeExact(partition)).topic();
        int bytes = (int) broker.recordsSize.invokeExact(records);
        TrafficTable.Entry entry = table.entry(Direction.DIRECTION_PRODUCE, subnetZone(context), topic, context.clientId());
        entry.add(Counter.BYTES, bytes);
        entry.add(Counter.BATCHES, 1);
        entry.add(Counter.ACKS_ALL_BYTES, produce.acks() == -1 ? bytes : 0);
        entry.add(Counter.TRANSACTIONAL_BYTES, produce.transactionalId() != null ? bytes : 0);
        sampler.offer(entry, records, context.clientInformation);
    }

    private String subnetZone(RequestContext context) {
        return Objects.requireNonNullElse(zones.of(context.clientAddress), "");
    }

    void countFetch(Object request, Object response) throws Throwable {
        if (response instanceof FetchResponse fetched && requests.body(request) instanceof FetchRequest fetch) {
            if (fetch.isFromFollower()) {
                countReplication(racks.getOrDefault(fetch.replicaId(), ""), fetched.data());
            } else {
                countConsumption(requests.context(request), fetch, fetched.data());
            }
        } else if (response instanceof ShareFetchResponse shared) {
            countShareGroup(requests.context(request), shared.data());
        }
    }

    private void countReplication(String follower, FetchResponseData response) throws IOException {
        byte[] tag = TaggedField.get(response);
        List<Pointer> pointers = tag == null ? List.of() : FetchResponseTag.parseFrom(tag).getPointersList();
        int partitions = 0;
        int next = 0;
        for (var topic : response.responses()) {
            long bytes = 0;
            for (var partition : topic.partitions()) {
                bytes += FetchResponse.recordsSize(partition);
            }
            long avoided = 0;
            for (partitions += topic.partitions().size(); next < pointers.size() && pointers.get(next).getPartition() < partitions; next++) {
                bytes += tag.length / pointers.size();
                avoided += pointers.get(next).getSize();
            }
            if (bytes > 0 && !isMetadataLog(topic)) {
                TrafficTable.Entry entry = table.entry(Direction.DIRECTION_REPLICATE, follower, topic.topic(), "");
                entry.add(Counter.BYTES, bytes);
                entry.add(Counter.AVOIDED_BYTES, avoided);
            }
        }
    }

    /** On a node that is also a controller, Raft's fetches pass through the same method. */
    private static boolean isMetadataLog(FetchResponseData.FetchableTopicResponse topic) {
        return topic.topicId().equals(Uuid.METADATA_TOPIC_ID) || topic.topic().equals("__cluster_metadata");
    }

    private void countConsumption(RequestContext context, FetchRequest request, FetchResponseData response) throws Throwable {
        String rack = Objects.requireNonNullElse(request.rackId(), "");
        boolean isKnownRack = !rack.isEmpty() && (racks.containsValue(rack) || zones.hasSubnet(rack));
        String consumer = isKnownRack ? rack : subnetZone(context);
        boolean isRedirectable = request.version() >= REDIRECTING_VERSION && (isKnownRack || rack.isEmpty());
        for (var topic : response.responses()) {
            long bytes = 0;
            long avoided = 0;
            for (var partition : topic.partitions()) {
                int size = FetchResponse.recordsSize(partition);
                bytes += size;
                if (size > 0 && consumer.equals(zone)
                        && !racks.getOrDefault(metadata.leader(topic.topic(), partition.partitionIndex()), zone).equals(zone)) {
                    avoided += size;
                }
            }
            if (bytes > 0 && !isMetadataLog(topic)) {
                TrafficTable.Entry entry = table.entry(Direction.DIRECTION_CONSUME, consumer, topic.topic(), context.clientId());
                entry.add(Counter.BYTES, bytes);
                entry.add(Counter.AVOIDED_BYTES, avoided);
                entry.add(Counter.LEADER_ONLY_BYTES, isRedirectable ? 0 : bytes);
            }
        }
    }

    private void countShareGroup(RequestContext context, Object response) throws Throwable {
        for (Object each : (Collection<?>) (Object) hooks.sharedTopics.invokeExact(response)) {
            var topic = (ShareFetchResponseData.ShareFetchableTopicResponse) each;
            long bytes = topic.partitions().stream().mapToLong(ShareFetchResponse::recordsSize).sum();
            if (bytes > 0) {
                TrafficTable.Entry entry = table.entry(Direction.DIRECTION_CONSUME, subnetZone(context),
                        metadata.topicName(topic.topicId()), context.clientId());
                entry.add(Counter.BYTES, bytes);
                entry.add(Counter.LEADER_ONLY_BYTES, bytes);
            }
        }
    }

    /** Adds the agent's response to that of a DescribeCluster request with an {@link AgentRequest}. */
    void answerQuery(Object request, Object response) throws Throwable {
        if (!(response instanceof DescribeClusterResponse cluster)) {
            return;
        }
        byte[] tag = TaggedField.get(requests.body(request).data());
        if (tag == null) {
            return;
        }
        AgentResponse.Builder answer = AgentResponse.newBuilder();
        if (!requests.isAuthorized(request, AclOperation.DESCRIBE, true)) {
            answer.setDenied(true);
        } else if (AgentRequest.parseFrom(tag).getAccount()) {
            sampler.activate();
            answer.setAccount(account());
        } else {
            answer.mergeFrom(relayStatus.get()).setClients(clients);
        }
        TaggedField.add(cluster.data(), answer.build());
    }

    private TrafficAccount account() {
        TrafficAccount.Builder account = TrafficAccount.newBuilder().setInstance(instance)
                .setSeconds((System.nanoTime() - startedAt) / 1e9).addAllEntries(table.entries()).addAllTotals(table.totals());
        Map<String, Object> properties = metadata.config().originals();
        SETTINGS.stream().filter(key -> properties.get(key) != null)
                .forEach(key -> account.putSettings(key, properties.get(key).toString()));
        return account.build();
    }

    @Override
    public void close() {
        AccountingEvents.accounting = null;
        worker.stop();
    }
}
