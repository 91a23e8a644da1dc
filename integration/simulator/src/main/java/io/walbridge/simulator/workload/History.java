// SPDX-License-Identifier: Apache-2.0
package io.walbridge.simulator.workload;

import io.walbridge.simulator.observe.Interval;
import io.walbridge.simulator.runtime.VirtualTime;
import org.apache.kafka.common.TopicPartition;

import java.time.Duration;
import java.util.ArrayList;
import java.util.Collections;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.function.BiConsumer;

/** Everything that the clients have sent and received. */
public final class History {
    private final List<SentRecord> sent = new ArrayList<>();
    private final Map<ClientPartition, List<Received>> received = new HashMap<>();
    private final Map<ClientPartition, Duration> lastProgress = new HashMap<>();
    private final Map<Delivery, Duration> receivedAt = new HashMap<>();
    private final List<Stall> stalls = new ArrayList<>();
    private BiConsumer<SentRecord, Long> commitListener = (record, offset) -> {};

    /** A record in a log, or as a consumer received it. */
    public record Received(long offset, int id) {}

    private record ClientPartition(String client, TopicPartition partition) {}

    private record Delivery(String client, int id) {}

    /** Sets the listener for each acks=all acknowledgement and each consumed record. The offset may be -1 for a duplicate. */
    public void onCommitObserved(BiConsumer<SentRecord, Long> listener) {
        commitListener = listener;
    }

    SentRecord send(ProducerSpec producer, TopicPartition partition, int key, int valueBytes) {
        SentRecord record = new SentRecord(sent.size(), producer, partition, key, valueBytes);
        sent.add(record);
        return record;
    }

    void acknowledge(SentRecord record, long offset) {
        record.acknowledge(offset);
        if (record.producer().isAcksAll()) {
            commitListener.accept(record, offset);
        }
        recordProgress(new ClientPartition(record.producer().name(), record.partition()), record.sentAt());
    }

    void receive(ConsumerSpec consumer, TopicPartition partition, Received record) {
        ClientPartition key = new ClientPartition(consumer.name(), partition);
        received.computeIfAbsent(key, any -> new ArrayList<>()).add(record);
        commitListener.accept(sent.get(record.id), record.offset);
        receivedAt.put(new Delivery(consumer.name(), record.id), VirtualTime.now());
        if (consumer.style() == ConsumerSpec.Style.REPLAYING) {
            lastProgress.putIfAbsent(key, VirtualTime.now()); // It has not waited for the records that precede its start.
        }
        Duration readableSince = sent.get(record.id).readableSince(consumer.isReadCommitted());
        recordProgress(key, readableSince == null ? VirtualTime.now() : readableSince);
    }

    private void recordProgress(ClientPartition key, Duration waitingSince) {
        Duration previous = lastProgress.put(key, VirtualTime.now());
        boolean wasBusy = previous != null && previous.compareTo(waitingSince) > 0;
        recordWait(key.client, key.partition, wasBusy ? previous : waitingSince);
    }

    /** Records a wait that ends now. */
    void recordWait(String client, TopicPartition partition, Duration start) {
        if (!start.equals(VirtualTime.now())) {
            stalls.add(new Stall(client, partition, new Interval(start, VirtualTime.now())));
        }
    }

    /** Returns all records, in the order of their ids. */
    public List<SentRecord> sent() {
        return Collections.unmodifiableList(sent);
    }

    public List<Received> receivedBy(ConsumerSpec consumer, TopicPartition partition) {
        return received.getOrDefault(new ClientPartition(consumer.name(), partition), List.of());
    }

    /** Returns when a consumer last received a record, or empty if it has not. */
    public Optional<Duration> receivedAt(String consumer, int id) {
        return Optional.ofNullable(receivedAt.get(new Delivery(consumer, id)));
    }

    public List<Stall> stalls() {
        return List.copyOf(stalls);
    }
}
