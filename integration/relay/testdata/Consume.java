// SPDX-License-Identifier: Apache-2.0
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;

import java.time.Duration;
import java.util.Map;
import java.util.function.IntSupplier;

/** Reads a topic and prints how many records it has read so far: Consume.java BROKERS TOPIC. */
class Consume {
    private static final Duration POLL_TIMEOUT = Duration.ofMillis(100);

    public static void main(String[] args) {
        IntSupplier poll = fromStart(args[0], args[1]);
        for (long read = 0;; read += poll.getAsInt()) {
            System.out.println(read);
        }
    }

    private static IntSupplier fromStart(String brokers, String topic) {
        var bytes = new ByteArrayDeserializer();
        var consumer = new KafkaConsumer<>(Map.<String, Object>of("bootstrap.servers", brokers), bytes, bytes);
        consumer.assign(consumer.partitionsFor(topic).stream().map(p -> new TopicPartition(topic, p.partition())).toList());
        consumer.seekToBeginning(consumer.assignment());
        return () -> consumer.poll(POLL_TIMEOUT).count();
    }
}
