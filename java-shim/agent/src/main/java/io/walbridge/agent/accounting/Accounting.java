// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.accounting;

import io.walbridge.agent.broker.BrokerHooks;
import io.walbridge.agent.broker.BrokerMetadata;
import io.walbridge.agent.broker.RecordBatches;
import io.walbridge.agent.broker.Requests;
import io.walbridge.agent.broker.TaggedField;
import io.walbridge.agent.hook.HookMismatchException;
import io.walbridge.agent.ledger.Counter;
import io.walbridge.agent.ledger.Entry;
import io.walbridge.agent.ledger.Key;
import io.walbridge.agent.ledger.Ledger;
import io.walbridge.agent.worker.LogThrottle;
import io.walbridge.agent.worker.Threads;
import io.walbridge.agent.worker.WorkerLoop;
import io.walbridge.agent.zones.Zones;
import io.walbridge.proto.v1.AgentResponse;
import io.walbridge.proto.v1.ClientTraffic;
import io.walbridge.proto.v1.Direction;
import io.walbridge.proto.v1.TrafficAccount;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.Uuid;
import org.apache.kafka.common.message.FetchResponseData;
import org.apache.kafka.common.message.ShareFetchResponseData;
import org.apache.kafka.common.requests.AbstractResponse;
import org.apache.kafka.common.requests.FetchRequest;
import org.apache.kafka.common.requests.FetchResponse;
import org.apache.kafka.common.requests.ProduceRequest;
import org.apache.kafka.common.requests.RequestContext;
import org.apache.kafka.common.requests.ShareFetchResponse;

import java.nio.ByteBuffer;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Collection;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.concurrent.Semaphore;
import java.util.concurrent.ThreadLocalRandom;
import java.util.concurrent.TimeUnit;

/**
 * Enters the broker's Produce and Fetch traffic in the {@link Ledger}, and builds the account for {@code walbridge
 * savings} and {@code exporter}. Only partitions that Kafka has served get an entry, so a client
 * without authorization can add nothing but the size of its Fetch requests to a total. Thread-safe.
 */
public final class Accounting implements AutoCloseable {
    private static final long REFRESH_NANOS = TimeUnit.SECONDS.toNanos(1);

    private final long instance = ThreadLocalRandom.current().nextLong();
    private final long startedAt = System.nanoTime();
    private final ClientWindow window = new ClientWindow();
    private final LingerModel linger = new LingerModel();
    private final Semaphore wakeup = new Semaphore(0);
    private final AccountCache accounts = new AccountCache(this::account, wakeup::release, System::nanoTime);
    private final ThreadLocal<LastAppend> lastAppend = ThreadLocal.withInitial(LastAppend::new);
    private final Ledger ledger;
    private final BrokerHooks broker;
    private final AccountingHooks hooks;
    private final Requests requests;
    private final BrokerMetadata metadata;
    private final Zones zones;
    private final OtherFeatures features;
    private final BatchSampler sampler;
    private final WorkerLoop worker = new WorkerLoop(this::work, new LogThrottle(Duration.ofMinutes(10)));

    /** This broker's rack, or "". */
    private final String rack;

    private volatile Map<Integer, String> brokerZones = Map.of();
    private volatile ClientTraffic clients = ClientTraffic.getDefaultInstance();
    private long refreshAt = startedAt;

    /** A thread's previous append. The appends of one request follow each other, and share its overhead. */
    private static final class LastAppend {
        RequestContext context;
        String topic;
    }

    /** Starts counting. */
    public Accounting(BrokerHooks broker, Object replicaManager, Ledger ledger, Zones zones,
            OtherFeatures features) throws HookMismatchException {
        this.broker = broker;
        this.ledger = ledger;
        this.zones = zones;
        this.features = features;
        hooks = new AccountingHooks(replicaManager.getClass().getClassLoader());
        requests = new Requests(replicaManager.getClass().getClassLoader());
        metadata = new BrokerMetadata(broker, replicaManager);
        rack = Objects.toString(metadata.config().originals().get("broker.rack"), "").trim();
        sampler = new BatchSampler(broker, hooks, wakeup::release);
        Threads.factory("walbridge-accounting-", getClass().getClassLoader()).newThread(worker).start();
        AccountingEvents.accounting = this;
    }

    private void work() throws InterruptedException {
        long now = System.nanoTime();
        if (now - refreshAt >= 0) {
            refreshAt = now + REFRESH_NANOS;
            brokerZones = zones.ofRacks(metadata.racks());
            clients = window.add(ledger.totals(names()), zones.ofRack(rack), now)
                    .setSelectorEnabled(zones.isSelectorEnabled()).build();
        }
        accounts.refresh();
        sampler.inspectPending();
        wakeup.tryAcquire(refreshAt - System.nanoTime(), TimeUnit.NANOSECONDS);
        wakeup.drainPermits();
    }

    private Ledger.Names names() {
        return new Ledger.Names(brokerZones, metadata::topicName);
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
        TopicPartition topicPartition = (TopicPartition) (Object) broker.topicPartition.invokeExact(partition);
        String topic = topicPartition.topic();
        int bytes = (int) broker.recordsSize.invokeExact(records);
        Entry.Source source = source(context, false);
        Entry entry = ledger.entry(clientKey(Direction.DIRECTION_PRODUCE, source.addressZone(), topic, context));
        entry.setSource(source);
        entry.add(Counter.BYTES, bytes);
        entry.add(Counter.BATCHES, 1);
        entry.add(Counter.ACKS_ALL_BYTES, produce.acks() == -1 ? bytes : 0);
        if (produce.transactionalId() != null) {
            entry.add(Counter.TRANSACTIONAL_BYTES, bytes);
        } else if (linger.add(31 * context.connectionId.hashCode() + topicPartition.hashCode(), bytes,
                TimeUnit.NANOSECONDS.toMillis(System.nanoTime()))) {
            entry.add(Counter.MERGEABLE_BATCHES, 1);
        }
        countProduceOverhead(entry, context, produce, topic);

        ByteBuffer batch = RecordBatches.first((ByteBuffer) (Object) hooks.buffer.invokeExact(records));
        if (batch != null) {
            entry.add(Counter.RECORDS, RecordBatches.recordCount(batch));
            sampler.offer(entry, topic, batch);
        }
    }

    private void countProduceOverhead(Entry entry, RequestContext context, ProduceRequest request, String topic) {
        LastAppend last = lastAppend.get();
        boolean isNewRequest = last.context != context;
        if (isNewRequest) {
            Overhead.ofProduceRequest(context, request).addTo(entry, context);
        }
        int topicBytes = isNewRequest || !topic.equals(last.topic) ? Overhead.produceTopicBytes(request, topic) : 0;
        entry.add(Counter.PROTOCOL_BYTES, (long) topicBytes + Overhead.producePartitionBytes(request));
        last.context = context;
        last.topic = topic;
    }

    private Entry.Source source(RequestContext context, boolean hasRack) {
        return new Entry.Source(context.clientAddress, Objects.requireNonNullElse(zones.ofAddress(context.clientAddress), ""), hasRack);
    }

    private static Key.Client clientKey(Direction direction, String zone, String topic, RequestContext context) {
        return new Key.Client(direction, zone, topic, context.principal.getName(), context.clientId(),
                context.clientInformation.softwareName(), context.clientInformation.softwareVersion());
    }

    void countFetch(Object request, Object response) throws Throwable {
        if (response instanceof FetchResponse fetched && requests.body(request) instanceof FetchRequest fetch) {
            if (isForMetadataLog(fetched.data())) {
                return;
            }
            if (fetch.isFromFollower()) {
                countReplication(request, fetch.replicaId(), fetched);
            } else {
                countConsumer(request, fetch, fetched);
            }
        } else if (response instanceof ShareFetchResponse shared) {
            countShareGroup(request, shared);
        }
    }

    /** On a node that is also a controller, Raft's fetches pass through the same method. They have only that topic. */
    private static boolean isForMetadataLog(FetchResponseData response) {
        if (response.responses().isEmpty()) {
            return false;
        }
        var topic = response.responses().get(0);
        return topic.topicId().equals(Uuid.METADATA_TOPIC_ID) || "__cluster_metadata".equals(topic.topic()); // An unknown id has no name.
    }

    /** The relay enters the records and the pointers of the responses that it tags, because it knows their path. */
    private void countReplication(Object request, int follower, FetchResponse response) throws Throwable {
        RequestContext context = requests.context(request);
        byte[] tag = TaggedField.get(response.data());
        List<FetchedTopic> topics = fetchedTopics(response.data(), null);
        long protocolBytes = protocolBytes(request, response, topics) - (tag == null ? 0 : tag.length);
        if (topics.isEmpty() && brokerZones.containsKey(follower)) { // Any client can claim to be a follower.
            new Overhead(protocolBytes, 2).addTo(ledger.total(Key.Follower.direct(follower, Uuid.ZERO_UUID)), context);
        }
        int partitions = partitionCount(topics);
        for (FetchedTopic topic : topics) {
            Entry entry = ledger.entry(Key.Follower.direct(follower, topic.id));
            entry.add(Counter.BYTES, tag == null ? topic.bytes : 0);
            entry.add(Counter.BATCHES, topic.partitionsWithRecords);
            topic.share(protocolBytes, partitions, topics).addTo(entry, context);
        }
    }

    private void countConsumer(Object request, FetchRequest fetch, FetchResponse response) throws Throwable {
        String namedZone = zones.ofRack(Objects.requireNonNullElse(fetch.rackId(), ""));
        boolean hasRack = !namedZone.isEmpty() && (brokerZones.containsValue(namedZone) || zones.hasSubnet(namedZone));
        Entry.Source source = source(requests.context(request), hasRack);
        String zone = hasRack ? namedZone : source.addressZone();
        boolean isRedirectable = (hasRack || namedZone.isEmpty()) && features.isRedirectable(requests.context(request), fetch);
        String localZone = zone.equals(zones.ofRack(rack)) ? zone : null;
        countConsumption(request, response, fetchedTopics(response.data(), localZone), new Consumer(zone, source, isRedirectable));
    }

    private void countShareGroup(Object request, ShareFetchResponse response) throws Throwable {
        List<FetchedTopic> topics = new ArrayList<>();
        for (Object each : (Collection<?>) (Object) hooks.sharedTopics.invokeExact((Object) response.data())) {
            var topic = (ShareFetchResponseData.ShareFetchableTopicResponse) each;
            FetchedTopic sum = new FetchedTopic(topic.topicId(), metadata.topicName(topic.topicId()));
            topic.partitions().stream().mapToInt(ShareFetchResponse::recordsSize).filter(size -> size > 0).forEach(sum::addPartition);
            if (sum.partitions > 0) {
                topics.add(sum);
            }
        }
        Entry.Source source = source(requests.context(request), false);
        countConsumption(request, response, topics, new Consumer(source.addressZone(), source, false));
    }

    private record Consumer(String zone, Entry.Source source, boolean isRedirectable) {}

    private void countConsumption(Object request, AbstractResponse response, List<FetchedTopic> topics, Consumer consumer)
            throws Throwable {
        RequestContext context = requests.context(request);
        long protocolBytes = protocolBytes(request, response, topics);
        if (topics.isEmpty()) {
            Entry total = ledger.total(clientKey(Direction.DIRECTION_CONSUME, consumer.zone, "", context));
            new Overhead(protocolBytes, 2).addTo(total, context);
        }
        int partitions = partitionCount(topics);
        for (FetchedTopic topic : topics) {
            Entry entry = ledger.entry(clientKey(Direction.DIRECTION_CONSUME, consumer.zone, topic.name, context));
            entry.setSource(consumer.source);
            entry.add(Counter.BYTES, topic.bytes);
            entry.add(Counter.BATCHES, topic.partitionsWithRecords);
            entry.add(Counter.AVOIDED_BYTES, topic.avoidedBytes);
            entry.add(Counter.LEADER_ONLY_BYTES, consumer.isRedirectable ? 0 : topic.bytes);
            topic.share(protocolBytes, partitions, topics).addTo(entry, context);
        }
    }

    /** @param localZone this broker's zone if the response is for a consumer in it, and otherwise null */
    private List<FetchedTopic> fetchedTopics(FetchResponseData response, String localZone) throws Throwable {
        List<FetchedTopic> topics = new ArrayList<>(response.responses().size());
        for (var topic : response.responses()) {
            FetchedTopic sum = new FetchedTopic(topic.topicId(), topic.topic());
            for (var partition : topic.partitions()) {
                int size = FetchResponse.recordsSize(partition);
                if (size > 0 || partition.errorCode() == 0) {
                    sum.addPartition(size);
                }
                if (size > 0 && localZone != null && !isLedIn(localZone, topic.topic(), partition.partitionIndex())) {
                    sum.avoidedBytes += size;
                }
            }
            if (sum.partitions > 0) {
                topics.add(sum);
            }
        }
        return topics;
    }

    private boolean isLedIn(String zone, String topic, int partition) throws Throwable {
        return brokerZones.getOrDefault(metadata.leader(topic, partition), zone).equals(zone);
    }

    private static int partitionCount(List<FetchedTopic> topics) {
        int count = 0;
        for (FetchedTopic topic : topics) {
            count += topic.partitions;
        }
        return count;
    }

    private long protocolBytes(Object request, AbstractResponse response, List<FetchedTopic> topics) throws Throwable {
        long bytes = Overhead.exchangeBytes(requests.context(request), requests.bodyAndSize(request).size, response);
        for (FetchedTopic topic : topics) {
            bytes -= topic.bytes;
        }
        return bytes;
    }

    /** Returns a serialized AgentResponse, which is pending unless a recent account exists. It does not block. */
    public byte[] serializedAccount() {
        sampler.activate();
        return accounts.get();
    }

    /** The entries are read before the totals, so that they never exceed them. */
    private TrafficAccount account() {
        TrafficAccount.Builder account = TrafficAccount.newBuilder().setInstance(instance)
                .setSeconds((System.nanoTime() - startedAt) / 1e9).putAllBrokerZones(brokerZones)
                .addAllEntries(ledger.entries(names())).addAllTotals(ledger.totals(names())).setEvictions(ledger.evictions());
        Map<String, Object> properties = metadata.config().originals();
        features.reportedSettings().stream().filter(key -> properties.get(key) != null)
                .forEach(key -> account.putSettings(key, properties.get(key).toString()));
        return account.putAllDisabledFeatures(features.disabledFeatures()).build();
    }

    @Override
    public void close() {
        AccountingEvents.accounting = null;
        worker.stop();
    }
}
