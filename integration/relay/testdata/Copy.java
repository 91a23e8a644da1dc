// SPDX-License-Identifier: Apache-2.0
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.kstream.Consumed;
import org.apache.kafka.streams.kstream.Produced;

import java.util.List;
import java.util.Properties;

/** Runs Streams applications that copy TOPIC to copy.TOPIC: Copy.java BROKERS STATE_DIR TOPIC[,KEY=VALUE...]... */
class Copy {
    public static void main(String[] args) {
        for (String application : List.of(args).subList(2, args.length)) {
            List<String> fields = List.of(application.split(","));
            String topic = fields.get(0);
            Properties config = new Properties();
            config.put("bootstrap.servers", args[0]);
            config.put("state.dir", args[1]);
            config.put("application.id", topic);
            fields.stream().skip(1).forEach(each -> config.put(each.split("=")[0], each.split("=")[1]));
            StreamsBuilder builder = new StreamsBuilder();
            builder.stream(topic, Consumed.with(Serdes.ByteArray(), Serdes.ByteArray()))
                    .to("copy." + topic, Produced.with(Serdes.ByteArray(), Serdes.ByteArray()));
            new KafkaStreams(builder.build(), config).start();
        }
    }
}
