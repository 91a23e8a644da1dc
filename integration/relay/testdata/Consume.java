// SPDX-License-Identifier: Apache-2.0
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;

import java.time.Duration;
import java.util.Map;

/** Reads a topic and prints the partition and offset of each record: Consume.java BROKERS TOPIC. */
class Consume {
    private static final Duration POLL_TIMEOUT = Duration.ofMillis(100);

    public static void main(String[] args) {
        var consumer = fromStart(args[0], args[1]);
        while (true) {
            consumer.poll(POLL_TIMEOUT).forEach(record -> System.out.println(record.partition() + " " + record.offset()));
        }
    }

    private static KafkaConsumer<byte[], byte[]> fromStart(String brokers, String topic) {
        var bytes = new ByteArrayDeserializer();
        var consumer = new KafkaConsumer<>(Map.<String, Object>of("bootstrap.servers", brokers), bytes, bytes);
        consumer.assign(consumer.partitionsFor(topic).stream().map(p -> new TopicPartition(topic, p.partition())).toList());
        consumer.seekToBeginning(consumer.assignment());
        return consumer;
    }
}
