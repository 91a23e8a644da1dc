// SPDX-License-Identifier: Apache-2.0
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringDeserializer;

import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.TreeMap;

/** Prints the table of a topic's first partition as KEY=VALUE@OFFSET, with the Java consumer. Usage: PrintTable.java BROKERS TOPIC */
class PrintTable {
    public static void main(String[] args) {
        // Each fetch then returns one batch, also one without records.
        Map<String, Object> config = Map.of("bootstrap.servers", args[0], "isolation.level", "read_committed", "max.partition.fetch.bytes", 1);
        TopicPartition partition = new TopicPartition(args[1], 0);
        Map<String, String> table = new TreeMap<>();
        try (var consumer = new KafkaConsumer<>(config, new StringDeserializer(), new StringDeserializer())) {
            consumer.assign(List.of(partition));
            consumer.seekToBeginning(List.of(partition));
            long end = consumer.endOffsets(List.of(partition)).get(partition);
            while (consumer.position(partition) < end) {
                for (ConsumerRecord<String, String> record : consumer.poll(Duration.ofMillis(100))) {
                    table.compute(record.key(), (key, old) -> record.value() == null ? null : record.value() + "@" + record.offset());
                }
            }
        }
        System.out.println(table);
    }
}
