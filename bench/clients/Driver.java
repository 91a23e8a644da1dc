import java.io.BufferedReader;
import java.io.ByteArrayOutputStream;
import java.io.InputStreamReader;
import java.io.PrintStream;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.HashMap;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.concurrent.Future;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.serialization.ByteArraySerializer;
import org.apache.kafka.tools.ProducerPerformance;

/** Runs ProducerPerformance and the Java client in one long-lived JVM. See subprocess.go for the protocol. */
public final class Driver {
    private record Workload(String kind, String topic, int partitions, int count, int rate) {}

    private final ByteArrayOutputStream toolOutput = new ByteArrayOutputStream();
    private final String brokers;
    private final int recordBytes;
    private final KafkaConsumer<byte[], byte[]> consumer;
    private final KafkaProducer<byte[], byte[]> transactional;
    private final KafkaProducer<byte[], byte[]> producer;

    private Driver(String brokers, int recordBytes) {
        System.setOut(new PrintStream(toolOutput, true));
        this.brokers = brokers;
        this.recordBytes = recordBytes;
        consumer = new KafkaConsumer<>(Map.of("bootstrap.servers", brokers, "group.id", "java"),
                new ByteArrayDeserializer(), new ByteArrayDeserializer());
        producer = new KafkaProducer<>(Map.of("bootstrap.servers", brokers),
                new ByteArraySerializer(), new ByteArraySerializer());
        transactional = new KafkaProducer<>(Map.of("bootstrap.servers", brokers, "transactional.id", "java"),
                new ByteArraySerializer(), new ByteArraySerializer());
        transactional.initTransactions();
    }

    public static void main(String[] args) throws Exception {
        Locale.setDefault(Locale.ROOT);
        PrintStream results = System.out;
        Driver driver = new Driver(args[0], Integer.parseInt(args[1]));
        BufferedReader in = new BufferedReader(new InputStreamReader(System.in));
        for (String line = in.readLine(); line != null; line = in.readLine()) {
            String[] f = line.split(" ");
            results.println(driver.run(
                    new Workload(f[0], f[1], Integer.parseInt(f[2]), Integer.parseInt(f[3]), Integer.parseInt(f[4]))));
        }
    }

    private double run(Workload w) throws Exception {
        return switch (w.kind) {
            case "throughput" -> throughput(w);
            case "produce" -> produce(w);
            case "offset-commit" -> commitOffsets(w);
            case "transaction-commit" -> medianMillis(w, () -> fillTransaction(w), transactional::commitTransaction);
            default -> throw new IllegalArgumentException("unknown workload " + w.kind);
        };
    }

    private double throughput(Workload w) throws Exception {
        toolOutput.reset();
        ProducerPerformance.main(new String[] {"--bootstrap-server", brokers, "--topic", w.topic, "--throughput", "-1",
            "--num-records", String.valueOf(w.count), "--record-size", String.valueOf(recordBytes)});
        // The tool counts only acknowledged records, so a failed send does not match.
        Matcher result = Pattern.compile("(?m)^" + w.count + " records sent, ([\\d.]+) records/sec.* 50th")
                .matcher(toolOutput.toString());
        if (!result.find()) {
            throw new IllegalStateException("unexpected output of ProducerPerformance:\n" + toolOutput);
        }
        return Double.parseDouble(result.group(1)) * recordBytes / 1e6;
    }

    /** Does not use ProducerPerformance, which reports whole milliseconds and includes the time to connect. */
    private double produce(Workload w) throws Exception {
        double[] latencies = new double[w.count];
        List<Future<?>> sends = new ArrayList<>();
        long start = System.nanoTime();
        for (int i = 0; i < w.count; i++) {
            int index = i;
            long sent = awaitTurn(w, i, start);
            sends.add(producer.send(new ProducerRecord<>(w.topic, String.valueOf(i).getBytes(), new byte[recordBytes]),
                    (metadata, e) -> latencies[index] = (System.nanoTime() - sent) / 1e6));
        }
        for (Future<?> send : sends) {
            send.get();
        }
        return median(latencies);
    }

    private double commitOffsets(Workload w) throws InterruptedException {
        Map<TopicPartition, OffsetAndMetadata> offsets = new HashMap<>();
        for (int p = 0; p < w.partitions; p++) {
            offsets.put(new TopicPartition(w.topic, p), new OffsetAndMetadata(1));
        }
        return medianMillis(w, () -> {}, () -> consumer.commitSync(offsets));
    }

    private void fillTransaction(Workload w) {
        transactional.beginTransaction();
        for (int p = 0; p < w.partitions; p++) {
            transactional.send(new ProducerRecord<>(w.topic, p, null, new byte[recordBytes]));
        }
        transactional.flush();
    }

    private static double medianMillis(Workload w, Runnable prepare, Runnable timed) throws InterruptedException {
        double[] latencies = new double[w.count];
        long start = System.nanoTime();
        for (int i = 0; i < w.count; i++) {
            awaitTurn(w, i, start);
            prepare.run();
            long sent = System.nanoTime();
            timed.run();
            latencies[i] = (System.nanoTime() - sent) / 1e6;
        }
        return median(latencies);
    }

    /** Sleeps until operation i is due, and returns System.nanoTime(). */
    private static long awaitTurn(Workload w, int i, long start) throws InterruptedException {
        Thread.sleep(Math.max(0, i * 1000L / w.rate - (System.nanoTime() - start) / 1_000_000));
        return System.nanoTime();
    }

    private static double median(double[] values) {
        Arrays.sort(values);
        return values[values.length / 2];
    }
}
