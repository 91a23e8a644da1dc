import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.ByteArraySerializer;

import java.util.*;
import java.util.concurrent.*;

/**
 * Produces 600 KB/s in bursts: Feed.java BROKERS TOPIC. Each line of standard input restarts the producer with the
 * settings KEY=VALUE... The records of "orders" have keys and are random; others have none, and compress.
 */
class Feed {
    public static void main(String[] args) throws Exception {
        boolean isKeyed = args[1].equals("orders");
        var random = new Random(1);
        var lines = new LinkedBlockingQueue<String>();
        new Thread(() -> new Scanner(System.in).useDelimiter("\n").forEachRemaining(lines::add)).start();
        for (long next = System.currentTimeMillis(), key = 0; ; ) {
            Map<String, Object> config = new HashMap<>(Map.of("bootstrap.servers", args[0]));
            List.of(lines.take().split(" ")).forEach(each -> config.put(each.split("=")[0], each.split("=")[1]));
            try (var producer = new KafkaProducer<>(config, new ByteArraySerializer(), new ByteArraySerializer())) {
                for (; lines.isEmpty(); next += 500) {
                    long now = System.currentTimeMillis();
                    next = Math.max(next, now); // Catching up would make the rate uneven.
                    Thread.sleep(next - now);
                    for (int i = 0; i < 6; i++) {
                        byte[] value = new byte[50_000];
                        random.nextBytes(value);
                        Arrays.fill(value, 0, isKeyed ? 0 : value.length / 3, (byte) ' ');
                        producer.send(new ProducerRecord<>(args[1], isKeyed ? ("" + key++).getBytes() : null, value));
                    }
                }
            }
        }
    }
}
