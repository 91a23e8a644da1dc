// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.accounting;

import io.walbridge.agent.broker.BrokerMetadata;
import io.walbridge.agent.broker.ClientText;
import io.walbridge.agent.broker.Requests;
import io.walbridge.agent.broker.TaggedField;
import io.walbridge.agent.ledger.Counter;
import io.walbridge.agent.ledger.Entry;
import io.walbridge.agent.ledger.Key;
import io.walbridge.agent.ledger.Ledger;
import io.walbridge.agent.zones.Zones;
import io.walbridge.proto.v1.Direction;
import org.apache.kafka.common.Uuid;
import org.apache.kafka.common.message.FetchResponseData;
import org.apache.kafka.common.message.ShareFetchResponseData;
import org.apache.kafka.common.protocol.Errors;
import org.apache.kafka.common.requests.AbstractResponse;
import org.apache.kafka.common.requests.FetchRequest;
import org.apache.kafka.common.requests.FetchResponse;
import org.apache.kafka.common.requests.RequestContext;
import org.apache.kafka.common.requests.ShareFetchResponse;

import java.util.ArrayList;
import java.util.Collection;
import java.util.List;
import java.util.Map;
import java.util.concurrent.atomic.LongAdder;
import java.util.function.Supplier;

/**
 * Counts the responses to followers, consumers and share groups in the ledger. It runs on the thread that sends the response, after
 * the relay has replaced records with pointers. A "request" argument is the Request of Kafka's request channel. Thread-safe.
 */
final class FetchCounter {
    private static final String METADATA_TOPIC = "__cluster_metadata";

    private final AccountingHooks hooks;
    private final Requests requests;
    private final BrokerMetadata metadata;
    private final Ledger ledger;
    private final Zones zones;
    private final OtherFeatures features;
    /** This broker's rack, or "". */
    private final String rack;
    /** Returns the zone of each registered broker, by id. */
    private final Supplier<Map<Integer, String>> brokerZones;
    /** Whether the broker has a replica selector of its own, which serves the consumers with a rack. */
    private final boolean hasKafkaSelector;
    private final LongAdder avoidedByKafka = new LongAdder();

    /**
     * The sender of a consumer's or share group's request.
     *
     * @param isRedirectable whether the replica selector could redirect the consumer to a follower
     */
    private record Consumer(Entry.Source source, boolean isRedirectable) {}

    FetchCounter(AccountingHooks hooks, Requests requests, BrokerMetadata metadata, Ledger ledger, Zones zones,
            OtherFeatures features, String rack, Supplier<Map<Integer, String>> brokerZones) {
        this.hooks = hooks;
        this.requests = requests;
        this.metadata = metadata;
        this.ledger = ledger;
        this.zones = zones;
        this.features = features;
        this.rack = rack;
        this.brokerZones = brokerZones;
        hasKafkaSelector = metadata.config().values().get("replica.selector.class") != null;
    }

    /** Returns the part of the consumers' avoided bytes that Kafka's own replica selector avoids without the agent. */
    long avoidedByKafka() {
        return avoidedByKafka.sum();
    }

    /** Counts a response if it is to a Fetch or ShareFetch request. It is called for every response, which may be null. */
    void count(Object request, Object response) throws Throwable {
        if (response instanceof FetchResponse fetchResponse && requests.body(request) instanceof FetchRequest fetch) {
            if (isForMetadataLog(fetchResponse.data())) {
                return;
            }
            if (fetch.isFromFollower()) {
                countReplication(request, fetch.replicaId(), fetchResponse);
            } else {
                countConsumer(request, fetch, fetchResponse);
            }
        } else if (response instanceof ShareFetchResponse shareResponse) {
            countShareGroup(request, shareResponse);
        }
    }

    /** On a node that is also a controller, Raft's fetches pass through the same hook. The metadata log is their only topic. */
    private static boolean isForMetadataLog(FetchResponseData response) {
        if (response.responses().isEmpty()) {
            return false;
        }
        var topic = response.responses().get(0);
        // The name is null if the request had an unknown topic id.
        return topic.topicId().equals(Uuid.METADATA_TOPIC_ID) || METADATA_TOPIC.equals(topic.topic());
    }

    /**
     * Counts a response to a follower. If the relay has tagged the response, it has already counted the records and the pointers,
     * because only the relay knows their path. This method then counts only the rest of the protocol.
     */
    private void countReplication(Object request, int followerId, FetchResponse response) throws Throwable {
        RequestContext context = requests.context(request);
        byte[] relayTag = TaggedField.get(response.data());
        List<FetchedTopic> topics = sumTopics(response.data(), /* localZone= */ null);
        long protocolBytes = protocolBytes(request, response, topics);
        if (relayTag != null) {
            protocolBytes -= relayTag.length;
        }

        if (topics.isEmpty()) {
            // Any client can claim to be a follower, and totals are never evicted. So only a registered broker gets a total.
            if (brokerZones.get().containsKey(followerId)) {
                Entry total = ledger.total(Key.Follower.direct(followerId, Uuid.ZERO_UUID));
                Overhead.ofEmptyFetch(protocolBytes).addTo(total, context);
            }
            return;
        }
        int partitionCount = countPartitions(topics);
        for (FetchedTopic topic : topics) {
            Entry entry = ledger.entry(Key.Follower.direct(followerId, topic.id));
            if (relayTag == null) {
                entry.add(Counter.BYTES, topic.bytes);
            }
            entry.add(Counter.BATCHES, topic.partitionsWithRecords);
            boolean isFirstTopic = topic == topics.get(0);
            topic.shareOfOverhead(protocolBytes, partitionCount, isFirstTopic).addTo(entry, context);
        }
    }

    private void countConsumer(Object request, FetchRequest fetch, FetchResponse response) throws Throwable {
        RequestContext context = requests.context(request);
        String rackZone = zones.ofRack(ClientText.truncate(fetch.rackId()));
        boolean sendsRack = !rackZone.isEmpty();
        boolean hasKnownRack = sendsRack && (brokerZones.get().containsValue(rackZone) || zones.hasSubnet(rackZone));
        Entry.Source source = ClientKeys.source(context, zones, rackZone, hasKnownRack);
        String zone = source.zone();

        boolean isInThisZone = zone.equals(zones.ofRack(rack));
        List<FetchedTopic> topics = sumTopics(response.data(), isInThisZone ? zone : null);
        if (hasKafkaSelector && sendsRack) {
            for (FetchedTopic topic : topics) {
                avoidedByKafka.add(topic.avoidedBytes);
            }
        }

        // The selector prefers a rack to the address, so it finds no follower for a consumer with an unknown rack.
        boolean hasUnknownRack = sendsRack && !hasKnownRack;
        // Classifying a client evaluates the operator's patterns, so it must not happen for a request that Kafka has denied.
        boolean isServed = !topics.isEmpty();
        boolean isRedirectable = isServed && !hasUnknownRack && features.isRedirectable(context, fetch);
        countConsumption(request, response, topics, new Consumer(source, isRedirectable));
    }

    /** A share group sends no rack, and reads only from leaders. */
    private void countShareGroup(Object request, ShareFetchResponse response) throws Throwable {
        List<FetchedTopic> topics = new ArrayList<>();
        Collection<?> topicResponses = (Collection<?>) (Object) hooks.sharedTopics.invokeExact((Object) response.data());
        for (Object topicResponse : topicResponses) {
            var topic = (ShareFetchResponseData.ShareFetchableTopicResponse) topicResponse;
            FetchedTopic sum = new FetchedTopic(topic.topicId(), metadata.topicName(topic.topicId()));
            for (var partition : topic.partitions()) {
                int recordBytes = ShareFetchResponse.recordsSize(partition);
                if (recordBytes > 0) {
                    sum.addPartition(recordBytes);
                }
            }
            if (sum.partitions > 0) {
                topics.add(sum);
            }
        }
        Entry.Source source = ClientKeys.source(requests.context(request), zones);
        Consumer consumer = new Consumer(source, /* isRedirectable= */ false);
        countConsumption(request, response, topics, consumer);
    }

    private void countConsumption(Object request, AbstractResponse response, List<FetchedTopic> topics, Consumer consumer)
            throws Throwable {
        RequestContext context = requests.context(request);
        long protocolBytes = protocolBytes(request, response, topics);
        if (topics.isEmpty()) {
            Entry total = ledger.total(ClientKeys.key(Direction.DIRECTION_CONSUME, consumer.source.zone(), "", context));
            Overhead.ofEmptyFetch(protocolBytes).addTo(total, context);
            return;
        }
        int partitionCount = countPartitions(topics);
        for (FetchedTopic topic : topics) {
            Entry entry = ledger.entry(ClientKeys.key(Direction.DIRECTION_CONSUME, consumer.source.zone(), topic.name, context));
            entry.setSource(consumer.source);
            entry.add(Counter.BYTES, topic.bytes);
            entry.add(Counter.BATCHES, topic.partitionsWithRecords);
            entry.add(Counter.AVOIDED_BYTES, topic.avoidedBytes);
            if (!consumer.isRedirectable) {
                entry.add(Counter.LEADER_ONLY_BYTES, topic.bytes);
            }
            boolean isFirstTopic = topic == topics.get(0);
            topic.shareOfOverhead(protocolBytes, partitionCount, isFirstTopic).addTo(entry, context);
        }
    }

    /**
     * Sums the partitions of a response by topic. A topic that has only errors is left out, so that a client without authorization
     * cannot create an entry.
     *
     * @param localZone this broker's zone if the response is for a consumer in that zone, and otherwise null
     */
    private List<FetchedTopic> sumTopics(FetchResponseData response, String localZone) throws Throwable {
        List<FetchedTopic> topics = new ArrayList<>(response.responses().size());
        for (var topic : response.responses()) {
            FetchedTopic sum = new FetchedTopic(topic.topicId(), topic.topic());
            for (var partition : topic.partitions()) {
                int recordBytes = FetchResponse.recordsSize(partition);
                if (recordBytes > 0 || partition.errorCode() == Errors.NONE.code()) {
                    sum.addPartition(recordBytes);
                }
                if (recordBytes > 0 && localZone != null && isLedOutside(localZone, topic.topic(), partition.partitionIndex())) {
                    sum.avoidedBytes += recordBytes;
                }
            }
            if (sum.partitions > 0) {
                topics.add(sum);
            }
        }
        return topics;
    }

    /** Whether a partition's leader is known to be in another zone. */
    private boolean isLedOutside(String zone, String topic, int partition) throws Throwable {
        String leaderZone = brokerZones.get().get(metadata.leader(topic, partition));
        return leaderZone != null && !leaderZone.equals(zone);
    }

    private static int countPartitions(List<FetchedTopic> topics) {
        int count = 0;
        for (FetchedTopic topic : topics) {
            count += topic.partitions;
        }
        return count;
    }

    /** Returns the size of a request and its response, without the records. */
    private long protocolBytes(Object request, AbstractResponse response, List<FetchedTopic> topics) throws Throwable {
        long bytes = Overhead.exchangeBytes(requests.context(request), requests.bodyAndSize(request).size, response);
        for (FetchedTopic topic : topics) {
            bytes -= topic.bytes;
        }
        return bytes;
    }
}
