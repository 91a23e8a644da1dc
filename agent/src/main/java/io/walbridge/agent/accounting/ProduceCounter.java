// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.accounting;

import io.walbridge.agent.broker.BrokerHooks;
import io.walbridge.agent.broker.RecordBatches;
import io.walbridge.agent.broker.Requests;
import io.walbridge.agent.ledger.Counter;
import io.walbridge.agent.ledger.Entry;
import io.walbridge.agent.ledger.Ledger;
import io.walbridge.agent.zones.Zones;
import io.walbridge.proto.v1.Direction;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.requests.ProduceRequest;
import org.apache.kafka.common.requests.RequestContext;

import java.nio.ByteBuffer;
import java.util.concurrent.TimeUnit;

/**
 * Counts the appends of producers in the {@link Ledger}, the broker's table of traffic. It runs on the request handler that has appended
 * the records. Thread-safe.
 */
final class ProduceCounter {
    /** The value that stands for acks=all in a Produce request. */
    private static final short ACKS_ALL = -1;

    // The two *Hooks objects hold the method handles through which this class calls Kafka.
    private final BrokerHooks broker;
    private final AccountingHooks hooks;
    private final Requests requests;
    private final Ledger ledger;
    private final Zones zones;
    private final BatchSampler sampler;
    private final LingerModel linger = new LingerModel();
    private final ThreadLocal<PreviousAppend> previousAppend = ThreadLocal.withInitial(PreviousAppend::new);

    /** A thread's previous append. The appends of one request follow each other on one thread, topic by topic. */
    private static final class PreviousAppend {
        /** Identifies the request. */
        RequestContext context;
        String topic;
    }

    ProduceCounter(BrokerHooks broker, AccountingHooks hooks, Requests requests, Ledger ledger, Zones zones, BatchSampler sampler) {
        this.broker = broker;
        this.hooks = hooks;
        this.requests = requests;
        this.ledger = ledger;
        this.zones = zones;
        this.sampler = sampler;
    }

    /**
     * Counts a successful append, if this thread is handling a Produce request. A producer appends one batch at a time.
     *
     * @param partition Kafka's Partition
     * @param records Kafka's MemoryRecords
     */
    void count(Object partition, Object records) throws Throwable {
        Object request = requests.current();
        if (request == null || !(requests.body(request) instanceof ProduceRequest produce)) {
            return;
        }
        RequestContext context = requests.context(request);
        TopicPartition topicPartition = (TopicPartition) (Object) broker.topicPartition.invokeExact(partition);
        String topic = topicPartition.topic();
        int bytes = (int) broker.recordsSize.invokeExact(records);

        // A producer sends no rack, so only its address shows its zone.
        Entry.Source source = ClientKeys.source(context, zones);
        Entry entry = ledger.entry(ClientKeys.key(Direction.DIRECTION_PRODUCE, source.addressZone(), topic, context));
        entry.setSource(source);
        entry.add(Counter.BYTES, bytes);
        entry.add(Counter.BATCHES, 1);
        if (produce.acks() == ACKS_ALL) {
            entry.add(Counter.ACKS_ALL_BYTES, bytes);
        }
        if (produce.transactionalId() != null) {
            entry.add(Counter.TRANSACTIONAL_BYTES, bytes);
        } else {
            countIfMergeable(entry, context, topicPartition, bytes);
        }
        countOverhead(entry, context, produce, topic);

        ByteBuffer buffer = (ByteBuffer) (Object) hooks.buffer.invokeExact(records);
        ByteBuffer batch = RecordBatches.first(buffer);
        if (batch != null) {
            entry.add(Counter.RECORDS, RecordBatches.recordCount(batch));
            sampler.offer(entry, topic, batch);
        }
    }

    /** Counts the batch as mergeable if a longer linger.ms would have appended it to its predecessor; see {@link LingerModel}. */
    private void countIfMergeable(Entry entry, RequestContext context, TopicPartition partition, int bytes) {
        int streamHash = 31 * context.connectionId.hashCode() + partition.hashCode(); // Objects.hash would allocate an array.
        long nowMillis = TimeUnit.NANOSECONDS.toMillis(System.nanoTime());
        boolean isMergeable = linger.add(streamHash, bytes, nowMillis);
        if (isMergeable) {
            entry.add(Counter.MERGEABLE_BATCHES, 1);
        }
    }

    /**
     * Counts the bytes of the Produce request and response that surround one append's records. The fields of the whole request are
     * counted with its first append, and the fields of a topic with that topic's first append.
     */
    private void countOverhead(Entry entry, RequestContext context, ProduceRequest request, String topic) {
        PreviousAppend previous = previousAppend.get();
        boolean isNewRequest = previous.context != context;
        if (isNewRequest) {
            Overhead.ofProduceRequest(context, request).addTo(entry, context);
        }
        long protocolBytes = Overhead.producePartitionBytes(request);
        if (isNewRequest || !topic.equals(previous.topic)) {
            protocolBytes += Overhead.produceTopicBytes(request, topic);
        }
        entry.add(Counter.PROTOCOL_BYTES, protocolBytes);
        previous.context = context;
        previous.topic = topic;
    }
}
