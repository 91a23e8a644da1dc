import java.io.BufferedReader;
import java.io.ByteArrayOutputStream;
import java.io.InputStreamReader;
import java.io.PrintStream;
import java.lang.reflect.Method;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.HashMap;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.concurrent.atomic.AtomicLongArray;
import java.util.concurrent.locks.LockSupport;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import java.util.stream.IntStream;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.serialization.ByteArraySerializer;
import org.apache.kafka.tools.EndToEndLatency;
import org.apache.kafka.tools.ProducerPerformance;

/** Runs Kafka's tools and the Java client in one long-lived JVM. See subprocess.go for the protocol. */
public final class Driver {
    private record Workload(String kind, String topic, int partitions, int count, int rate) {}

    private final ByteArrayOutputStream toolOutput = new ByteArrayOutputStream();
    private final String brokers;
    private final int recordBytes;
    private final KafkaConsumer<byte[], byte[]> consumer;
    private final KafkaProducer<byte[], byte[]> transactional;
    private Fleet fleet;

    private Driver(String brokers, int recordBytes) {
        System.setOut(new PrintStream(toolOutput, true));
        this.brokers = brokers;
        this.recordBytes = recordBytes;
        consumer = new KafkaConsumer<>(Map.of("bootstrap.servers", brokers, "group.id", "java"),
                new ByteArrayDeserializer(), new ByteArrayDeserializer());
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

    private List<? extends Number> run(Workload w) throws Exception {
        toolOutput.reset();
        return switch (w.kind) {
            case "throughput" -> List.of(
                    producerPerformance(w, -1, "([\\d.]+) records/sec.* 50th").get(0) * recordBytes / 1e6);
            case "produce" -> producerPerformance(w, w.rate, ".* (\\d+) ms 50th.* (\\d+) ms 99th");
            case "end-to-end" -> endToEndLatency(w);
            case "offset-commit" -> commitOffsets(w);
            case "transaction-commit" -> medianMillis(w, () -> fillTransaction(w), transactional::commitTransaction);
            case "fleet-start" -> (fleet = new Fleet(w)).acked();
            case "fleet-acked" -> fleet.acked();
            case "fleet-stop" -> fleet.stop();
            default -> throw new IllegalArgumentException("unknown workload " + w.kind);
        };
    }

    private List<Double> producerPerformance(Workload w, int rate, String result) throws Exception {
        ProducerPerformance.main(arguments(w, "--throughput", String.valueOf(rate)));
        // The tool counts only acknowledged records, so a failed send does not match.
        return parse("(?m)^" + w.count + " records sent, " + result);
    }

    private List<Double> endToEndLatency(Workload w) throws Exception {
        Method execute = EndToEndLatency.class.getDeclaredMethod("execute", String[].class); // main exits the JVM.
        execute.setAccessible(true);
        execute.invoke(null, (Object) arguments(w, "--producer-acks", "all"));
        return parse("50th = (\\d+), 99th = (\\d+)");
    }

    private String[] arguments(Workload w, String option, String value) {
        return new String[] {"--bootstrap-server", brokers, "--topic", w.topic, "--num-records", String.valueOf(w.count),
            "--record-size", String.valueOf(recordBytes), option, value};
    }

    private List<Double> parse(String regex) {
        Matcher matcher = Pattern.compile(regex).matcher(toolOutput.toString());
        if (!matcher.find()) {
            throw new IllegalStateException("tool output does not match " + regex + ":\n" + toolOutput);
        }
        return IntStream.rangeClosed(1, matcher.groupCount()).mapToObj(i -> Double.valueOf(matcher.group(i))).toList();
    }

    private List<Double> commitOffsets(Workload w) throws InterruptedException {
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

    private static List<Double> medianMillis(Workload w, Runnable prepare, Runnable timed) throws InterruptedException {
        double[] latencies = new double[w.count];
        long start = System.nanoTime();
        for (int i = 0; i < w.count; i++) {
            Thread.sleep(Math.max(0, i * 1000L / w.rate - (System.nanoTime() - start) / 1_000_000));
            prepare.run();
            long sent = System.nanoTime();
            timed.run();
            latencies[i] = (System.nanoTime() - sent) / 1e6;
        }
        Arrays.sort(latencies);
        return List.of(latencies[w.count / 2]);
    }

    /** Runs count default producers in the background, each at rate unkeyed records per second. */
    private final class Fleet {
        private final List<KafkaProducer<byte[], byte[]>> producers = new ArrayList<>();
        private final AtomicLongArray acked;
        private final Thread sender;
        private volatile boolean stopped;

        Fleet(Workload w) {
            acked = new AtomicLongArray(w.count);
            for (int i = 0; i < w.count; i++) {
                producers.add(new KafkaProducer<>(Map.of("bootstrap.servers", brokers),
                        new ByteArraySerializer(), new ByteArraySerializer()));
            }
            producers.forEach(producer -> producer.partitionsFor(w.topic));
            sender = new Thread(() -> send(w));
            sender.start();
        }

        // One thread sends for all producers, to save CPU. A send blocks only once a producer is 32 MiB behind.
        private void send(Workload w) {
            ProducerRecord<byte[], byte[]> record = new ProducerRecord<>(w.topic, new byte[recordBytes]);
            long start = System.nanoTime();
            for (long sent = 0; !stopped; sent++) {
                LockSupport.parkNanos(start + sent * 1_000_000_000 / w.rate - System.nanoTime());
                for (int i = 0; i < w.count; i++) {
                    int producer = i;
                    producers.get(i).send(record, (ignored, e) -> acked.addAndGet(producer, e == null ? 1 : 0));
                }
            }
        }

        List<Long> acked() {
            return IntStream.range(0, acked.length()).mapToObj(acked::get).toList();
        }

        List<Long> stop() throws InterruptedException {
            stopped = true;
            sender.join();
            producers.forEach(producer -> producer.close(Duration.ZERO));
            return acked();
        }
    }
}
