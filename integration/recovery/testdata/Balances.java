// SPDX-License-Identifier: Apache-2.0
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.common.utils.Bytes;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.errors.StreamsUncaughtExceptionHandler.StreamThreadExceptionResponse;
import org.apache.kafka.streams.kstream.Consumed;
import org.apache.kafka.streams.kstream.Materialized;
import org.apache.kafka.streams.state.KeyValueStore;
import org.apache.kafka.streams.state.Stores;

import java.util.Properties;

/**
 * An exactly-once Streams application that adds up the amounts of each account in the topic "payments", and deletes an account at the
 * value "close". Usage: Balances.java BROKERS STATE_DIR
 */
class Balances {
    public static void main(String[] args) {
        Properties config = new Properties();
        config.put("bootstrap.servers", args[0]);
        config.put("state.dir", args[1]);
        config.put("application.id", "bank");
        config.put("processing.guarantee", "exactly_once_v2");
        config.put("producer.transaction.timeout.ms", "60000");
        config.put("replication.factor", "3");
        config.put("topic.segment.ms", "1000");
        config.put("topic.min.cleanable.dirty.ratio", "0.01");
        config.put("topic.delete.retention.ms", "60000");

        StreamsBuilder builder = new StreamsBuilder();
        Materialized<String, String, KeyValueStore<Bytes, byte[]>> store = Materialized.as(Stores.inMemoryKeyValueStore("balances"));
        builder.stream("payments", Consumed.with(Serdes.String(), Serdes.String()))
                .groupByKey()
                .aggregate(() -> "0", Balances::add, store.withKeySerde(Serdes.String()).withValueSerde(Serdes.String()));
        KafkaStreams streams = new KafkaStreams(builder.build(), config);
        streams.setUncaughtExceptionHandler(error -> StreamThreadExceptionResponse.REPLACE_THREAD);
        streams.start();
    }

    private static String add(String account, String amount, String balance) {
        return amount.equals("close") ? null : Long.toString(Long.parseLong(balance) + Long.parseLong(amount));
    }
}
