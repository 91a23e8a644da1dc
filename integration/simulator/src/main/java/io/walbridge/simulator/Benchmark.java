// SPDX-License-Identifier: Apache-2.0
package io.walbridge.simulator;

import io.walbridge.simulator.cluster.BrokerSpec;
import io.walbridge.simulator.cluster.Cluster;
import io.walbridge.simulator.cluster.ClusterSpec;
import io.walbridge.simulator.cluster.Launcher;
import io.walbridge.simulator.cluster.Operator;
import io.walbridge.simulator.cluster.Settings;
import io.walbridge.simulator.cluster.TopicCatalog;
import io.walbridge.simulator.cluster.TopicSpec;
import io.walbridge.simulator.cluster.Zone;
import io.walbridge.simulator.network.Network;
import io.walbridge.simulator.observe.Interval;
import io.walbridge.simulator.observe.Invariant;
import io.walbridge.simulator.observe.LogCapture;
import io.walbridge.simulator.observe.Violations;
import io.walbridge.simulator.runtime.Node;
import io.walbridge.simulator.runtime.Scheduler;
import io.walbridge.simulator.runtime.VirtualTime;
import io.walbridge.simulator.storage.StorageKind;
import io.walbridge.simulator.wire.Traffic;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.serialization.ByteArraySerializer;

import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Collections;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import java.util.SplittableRandom;
import java.util.concurrent.ExecutionException;

/**
 * Measures one load on a new cluster, for bench/relay.go. Broker 1 leads every partition of one topic. A Java producer and a Java
 * consumer are in a follower's zone. With Walbridge, the topic is relayed, and the selector is enabled.
 */
final class Benchmark {
    private static final String TOPIC = "events";
    private static final List<Integer> REPLICAS = List.of(1, 2, 3);
    private static final int RECORD_BYTES = 4000;
    private static final Duration CLIENTS_START = Duration.ofSeconds(3);
    /** By then, the followers use the relay, and the consumer reads in its zone. The producer sends little until then. */
    private static final Duration LOAD_START = Duration.ofMillis(5500);
    private static final Duration PAUSE_BEFORE_LOAD = Duration.ofMillis(50);
    /** The load runs for this long before and after the measured period. */
    private static final Duration MARGIN = Duration.ofMillis(500);
    /** A saturating producer keeps this many bytes unacknowledged, which is more than any load has in flight. */
    private static final int BACKLOG_BYTES = 4 << 20;

    private final Load load;
    private final Interval period;
    private final Violations violations = new Violations();
    private final Launcher launcher = new Launcher(violations, LogCapture.install(violations, false));
    private final List<Double> produceMs = new ArrayList<>();
    private final List<Double> endToEndMs = new ArrayList<>();
    private final LossWindows lossWindows = new LossWindows(REPLICAS.get(1));
    private long unacknowledgedBytes;
    private long acknowledgedBytes;

    /**
     * @param regional whether the relay uses a regional bucket instead of S3 Express
     * @param rate in bytes per second, with random pauses between records; 0 for a producer that sends as fast as it can
     * @param producer the properties that differ from the defaults
     * @param intervalMicros the upload interval that the daemons request
     * @param objectBytes the object size that the daemons request
     */
    record Load(boolean stock, boolean regional, int partitions, double rate, int seconds, Map<String, String> producer,
            int intervalMicros, int objectBytes) {}

    /**
     * @param rate the acknowledged bytes per second
     * @param produceMs the time from send to acknowledgement of each record
     * @param endToEndMs the time from send to the consumer's poll of each record; empty with a saturating producer
     * @param lossWindowMs see {@link LossWindows#sample}
     * @param viaStore the share of the replicated bytes that followers read from the buckets
     * @param replicaFetches per second
     */
    record Result(double rate, List<Double> produceMs, List<Double> endToEndMs, List<Double> lossWindowMs, double viaStore,
            double replicaFetches) {}

    Benchmark(Load load) {
        this.load = load;
        Duration start = LOAD_START.plus(MARGIN);
        period = new Interval(start, start.plusSeconds(load.seconds));
    }

    /** @throws IllegalStateException if a client or a broker fails */
    Result run(Path scratch) throws IOException, InterruptedException {
        Path directory = Files.createDirectory(scratch.resolve("cluster"));
        ClusterSpec spec = clusterSpec();
        TopicCatalog topics = new TopicCatalog();
        Traffic traffic = new Traffic(spec, topics, violations);
        traffic.observeResponses(lossWindows);
        Network.install(traffic);
        Scheduler.begin(0, new Node("supervisor"), crash -> violations.addNow(Invariant.NO_CRASH, crash));
        try {
            Cluster cluster = new Cluster(spec, topics, directory, launcher, !load.stock);
            launcher.startClient(Zone.A, "operator", () -> start(cluster));
            VirtualTime.sleepUntil(period.end().plus(MARGIN));
        } finally {
            launcher.killAll();
            Scheduler.end();
            Simulation.delete(directory);
        }
        if (!violations.isEmpty()) {
            throw new IllegalStateException("cannot measure " + load + ": " + violations.list());
        }
        return result(traffic);
    }

    private ClusterSpec clusterSpec() {
        List<BrokerSpec> brokers = new ArrayList<>();
        for (int id : REPLICAS) {
            brokers.add(new BrokerSpec(id, Zone.values()[id - 1], Map.of(Settings.SELECTOR_ENABLE, "true"), 1, true));
        }
        Map<String, String> configs = Map.of("min.insync.replicas", "2", Settings.TOPIC_RELAY_ENABLE, "true");
        TopicSpec topic = new TopicSpec(TOPIC, true, Collections.nCopies(load.partitions, REPLICAS), configs);
        return new ClusterSpec(brokers, List.of(topic), load.regional ? StorageKind.REGIONAL : StorageKind.EXPRESS, false);
    }

    private void start(Cluster cluster) throws ExecutionException, InterruptedException {
        for (int id : REPLICAS) {
            cluster.storageOf(id).pinUploadInterval(Duration.ofNanos(1000L * load.intervalMicros));
            cluster.storageOf(id).pinObjectBytes(load.objectBytes);
        }
        cluster.start();
        new Operator(cluster).createTopics();
        VirtualTime.sleepUntil(CLIENTS_START);
        launcher.startClient(Zone.B, "producer", () -> produce(cluster));
        if (load.rate > 0) {
            launcher.startClient(Zone.B, "consumer", () -> consume(cluster));
        }
    }

    /** Produces until its process is killed. */
    private void produce(Cluster cluster) throws InterruptedException {
        Properties properties = cluster.clientProperties("producer");
        properties.putAll(load.producer);
        KafkaProducer<byte[], byte[]> producer = new KafkaProducer<>(properties, new ByteArraySerializer(), new ByteArraySerializer());
        while (VirtualTime.now().compareTo(LOAD_START) < 0) {
            send(producer);
            VirtualTime.sleep(PAUSE_BEFORE_LOAD);
        }
        SplittableRandom random = new SplittableRandom(0);
        Duration next = VirtualTime.now();
        while (true) {
            send(producer);
            if (load.rate > 0) {
                next = next.plusNanos((long) (random.nextExponential() * RECORD_BYTES / load.rate * 1e9));
                VirtualTime.sleepUntil(next);
            }
            while (unacknowledgedBytes >= BACKLOG_BYTES) {
                VirtualTime.sleep(Duration.ofMillis(1));
            }
        }
    }

    private void send(KafkaProducer<byte[], byte[]> producer) {
        Duration sentAt = VirtualTime.now();
        byte[] value = ByteBuffer.allocate(RECORD_BYTES).putLong(sentAt.toNanos()).array();
        unacknowledgedBytes += RECORD_BYTES;
        producer.send(new ProducerRecord<>(TOPIC, value), (metadata, error) -> {
            if (error != null && !Scheduler.node().isDead()) {
                violations.addNow(Invariant.NO_CRASH, "a record failed with " + error);
            }
            if (error == null) {
                lossWindows.onAck(metadata);
            }
            unacknowledgedBytes -= RECORD_BYTES;
            if (period.contains(VirtualTime.now())) {
                acknowledgedBytes += RECORD_BYTES;
            }
            addLatency(produceMs, sentAt);
        });
    }

    /** Consumes until its process is killed. */
    private void consume(Cluster cluster) {
        Properties properties = cluster.clientProperties("consumer");
        KafkaConsumer<byte[], byte[]> consumer = new KafkaConsumer<>(properties, new ByteArrayDeserializer(), new ByteArrayDeserializer());
        consumer.assign(cluster.topics().partitionsOf(TOPIC));
        while (true) {
            for (ConsumerRecord<byte[], byte[]> record : consumer.poll(Duration.ofSeconds(1))) {
                addLatency(endToEndMs, Duration.ofNanos(ByteBuffer.wrap(record.value()).getLong()));
            }
        }
    }

    private void addLatency(List<Double> latenciesMs, Duration sentAt) {
        if (period.contains(sentAt)) {
            latenciesMs.add(VirtualTime.now().minus(sentAt).toNanos() / 1e6);
        }
    }

    private Result result(Traffic traffic) {
        double storedBytes = 0;
        double inlineBytes = 0;
        for (Traffic.Replication replication : traffic.replications()) {
            if (period.contains(replication.time())) {
                storedBytes += replication.storedBytes();
                inlineBytes += replication.inlineBytes();
            }
        }
        long fetches = traffic.fetches().stream().filter(fetch -> fetch.isFromFollower() && period.contains(fetch.time())).count();
        return new Result((double) acknowledgedBytes / load.seconds, produceMs, endToEndMs, lossWindows.sample(period),
                storedBytes / (storedBytes + inlineBytes), (double) fetches / load.seconds);
    }
}
