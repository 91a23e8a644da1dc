import java.util.Map;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.ByteArraySerializer;
import org.apache.kafka.common.serialization.StringSerializer;

/**
 * A producer with default settings. Arguments: brokers, topic, records per second, record size. It prints the key and the
 * latency in nanoseconds of each acknowledged record, and exits if a send fails.
 */
public final class Orders {
    public static void main(String[] args) throws InterruptedException {
        var producer = new KafkaProducer<>(Map.<String, Object>of("bootstrap.servers", args[0]),
                new StringSerializer(), new ByteArraySerializer());
        String topic = args[1];
        int rate = Integer.parseInt(args[2]);
        byte[] value = new byte[Integer.parseInt(args[3])];
        long start = System.nanoTime();
        for (long i = 0; ; i++) {
            Thread.sleep(Math.max(0, i * 1000 / rate - (System.nanoTime() - start) / 1_000_000));
            String key = Long.toString(i);
            long sent = System.nanoTime();
            producer.send(new ProducerRecord<>(topic, key, value), (metadata, error) -> {
                if (error != null) {
                    error.printStackTrace();
                    System.exit(1);
                }
                System.out.println(key + " " + (System.nanoTime() - sent));
            });
        }
    }
}
