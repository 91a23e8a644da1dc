import java.util.Map;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.ByteArraySerializer;
import org.apache.kafka.common.serialization.StringSerializer;

/**
 * A producer with default settings. Arguments: brokers, topic, records per second, record size, records of the warm-up. It prints
 * the key and the latency in nanoseconds of each acknowledged record, and exits if a send fails.
 */
public final class Orders {
    public static void main(String[] args) throws InterruptedException {
        var producer = new KafkaProducer<>(Map.<String, Object>of("bootstrap.servers", args[0]),
                new StringSerializer(), new ByteArraySerializer());
        String topic = args[1];
        int rate = Integer.parseInt(args[2]);
        byte[] value = new byte[Integer.parseInt(args[3])];
        int warmUpRecords = Integer.parseInt(args[4]);
        for (int i = 0; i < warmUpRecords; i++) {
            send(producer, new ProducerRecord<>(topic, "warm-up-" + i, value));
            producer.flush();
        }
        long start = System.nanoTime();
        for (long i = 0; ; i++) {
            Thread.sleep(Math.max(0, i * 1000 / rate - (System.nanoTime() - start) / 1_000_000));
            send(producer, new ProducerRecord<>(topic, Long.toString(i), value));
        }
    }

    private static void send(KafkaProducer<String, byte[]> producer, ProducerRecord<String, byte[]> record) {
        long sent = System.nanoTime();
        producer.send(record, (metadata, error) -> {
            if (error != null) {
                error.printStackTrace();
                System.exit(1);
            }
            System.out.println(record.key() + " " + (System.nanoTime() - sent));
        });
    }
}
