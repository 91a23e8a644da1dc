// SPDX-License-Identifier: Apache-2.0
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.ByteArraySerializer;

import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.util.HexFormat;
import java.util.Map;

/** Produces with default settings: Produce.java BROKERS TOPIC. See load.SteadyConfig.Program for the protocol. */
class Produce {
    public static void main(String[] args) {
        var results = System.out;
        System.setOut(System.err); // Log4j writes to standard output by default.
        System.setProperty("log4j2.level", "WARN");
        var bytes = new ByteArraySerializer();
        var producer = new KafkaProducer<>(Map.<String, Object>of("bootstrap.servers", args[0]), bytes, bytes);
        new BufferedReader(new InputStreamReader(System.in)).lines().forEach(line -> {
            String[] fields = line.split(" ");
            byte[] value = HexFormat.of().parseHex(fields[2]);
            producer.send(new ProducerRecord<>(args[1], Integer.valueOf(fields[1]), null, value),
                    (ack, error) -> results.println(fields[0] + " " + (error == null ? ack.offset() : error)));
        });
    }
}
