// SPDX-License-Identifier: Apache-2.0
package io.walbridge.simulator.cluster;

import com.yammer.metrics.core.Gauge;
import com.yammer.metrics.core.MetricsRegistry;
import io.walbridge.agent.broker.BrokerEvents;
import io.walbridge.agent.broker.BrokerLifecycle;
import io.walbridge.simulator.rewrite.WalbridgeAgent;
import io.walbridge.simulator.runtime.Node;
import io.walbridge.simulator.runtime.Scheduler;
import io.walbridge.simulator.runtime.VirtualTime;
import org.apache.kafka.common.MetricName;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.config.AbstractConfig;
import org.apache.kafka.common.metrics.KafkaMetric;
import org.apache.kafka.common.metrics.Metrics;
import org.apache.kafka.common.metrics.stats.CumulativeSum;
import org.apache.kafka.common.utils.Time;
import org.apache.kafka.server.metrics.KafkaYammerMetrics;

import java.io.IOException;
import java.io.OutputStream;
import java.io.PrintStream;
import java.io.Writer;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Properties;
import java.util.stream.Collectors;
import java.util.stream.IntStream;
import java.util.stream.Stream;
import javax.management.JMException;
import javax.management.MBeanServer;
import javax.management.ObjectName;

/** A broker or controller, through all its restarts. Only this class and {@link LocalReplica} name Kafka's internal classes. */
public final class KafkaNode {
    private static final String CLUSTER_ID = "c2ltc2ltc2ltc2ltc2ltcw";
    private static final Duration SHUTDOWN_TIMEOUT = Duration.ofSeconds(60);

    private final int id;
    private final String address;
    private final Path home;
    private final List<Path> logDirectories;
    private final Properties properties = new Properties();
    private final Launcher launcher;
    private final boolean hasAgent;
    private Node process;
    private Object server;
    private Object logDirectoryFailures;
    private Object replicaManager;
    private KafkaMetric leaderThrottledBytes;
    private KafkaMetric followerThrottledBytes;

    /**
     * @param home the directory for all its files
     * @param hasAgent false for stock Kafka: the hooks are still in its classes, but no feature ever starts
     */
    KafkaNode(int id, String address, Path home, int logDirectoryCount, Map<String, String> settings, Launcher launcher,
            boolean hasAgent) {
        this.id = id;
        this.address = address;
        this.home = home;
        this.launcher = launcher;
        this.hasAgent = hasAgent;
        logDirectories = IntStream.range(0, logDirectoryCount).mapToObj(index -> home.resolve("disk-" + index)).toList();
        properties.putAll(settings);
        properties.put("node.id", Integer.toString(id));
        properties.put("log.dirs", logDirectories.stream().map(Path::toString).collect(Collectors.joining(",")));
        if (logDirectoryCount > 1) {
            // Kafka halts if the directory of the metadata log fails.
            properties.put("metadata.log.dir", home.resolve("metadata").toString());
        }
    }

    public int id() {
        return id;
    }

    public String address() {
        return address;
    }

    /** Returns its latest process. */
    public Node process() {
        return process;
    }

    public boolean hasAgent() {
        return hasAgent;
    }

    /** Returns the replica of its latest process, or empty if that process has none online. */
    public Optional<LocalReplica> replicaOf(TopicPartition partition) {
        return LocalReplica.find(replicaManager, partition);
    }

    /** Returns the value of a property that its latest process has applied, or null. */
    Object appliedProperty(String key) {
        try {
            return ((AbstractConfig) call(replicaManager, "config")).originals().get(key);
        } catch (ReflectiveOperationException e) {
            throw new LinkageError("cannot read the configuration", e);
        }
    }

    public List<Path> logDirectories() {
        return logDirectories;
    }

    /** Returns the log directory of its replica of a partition, or empty if it has no replica. */
    public Optional<Path> logDirectoryOf(TopicPartition partition) {
        return logDirectories.stream().filter(directory -> Files.isDirectory(directory.resolve(partition.toString()))).findFirst();
    }

    /** Reports an I/O error on a log directory, as Kafka's own log code does. The directory is offline until the next restart. */
    public void failLogDirectory(Path directory) {
        try {
            logDirectoryFailures.getClass().getMethod("maybeAddOfflineLogDir", String.class, String.class, IOException.class)
                    .invoke(logDirectoryFailures, directory.toString(), "simulated disk failure", new IOException("Input/output error"));
        } catch (ReflectiveOperationException e) {
            throw new LinkageError("cannot fail a log directory", e);
        }
    }

    /** Returns the segment files of its replica of a partition, oldest first. There are none if it has no replica. */
    public List<Path> segmentsOf(TopicPartition partition) throws IOException {
        Optional<Path> logDirectory = logDirectoryOf(partition);
        if (logDirectory.isEmpty()) {
            return List.of();
        }
        try (Stream<Path> files = Files.list(logDirectory.get().resolve(partition.toString()))) {
            return files.filter(file -> file.toString().endsWith(".log")).sorted().toList();
        }
    }

    /** Starts a new process, and returns the thread that exits once the server has started. */
    Thread start() {
        process = new Node(address);
        return launcher.startProcess(process, "kafka-" + id, () -> {
            if (!Files.exists(home)) {
                format();
            }
            BrokerEvents.setLifecycle(new Lifecycle(hasAgent ? List.of(WalbridgeAgent.newLifecycle()) : List.of()));
            Class<?> configClass = Class.forName("kafka.server.KafkaConfig");
            Object config = configClass.getMethod("fromProps", Properties.class, boolean.class).invoke(null, properties, false);
            server = Class.forName("kafka.server.KafkaRaftServer").getConstructor(configClass, Time.class)
                    .newInstance(config, Time.SYSTEM);
            call(server, "startup");
        });
    }

    /** Runs kafka-storage.sh, which also enables the version's default features, such as ELR and transaction version 2. */
    private void format() throws IOException, ReflectiveOperationException {
        Path configFile = Files.createDirectories(home).resolve("server.properties");
        try (Writer writer = Files.newBufferedWriter(configFile)) {
            properties.store(writer, null);
        }
        String[] arguments = {"format", "--config", configFile.toString(), "--cluster-id", CLUSTER_ID};
        Class.forName("kafka.tools.StorageTool").getMethod("execute", String[].class, PrintStream.class)
                .invoke(null, arguments, new PrintStream(OutputStream.nullOutputStream()));
    }

    public void kill() throws IOException, InterruptedException {
        Scheduler.kill(process);
    }

    /**
     * Removes all gauges from Kafka's registry, which the whole JVM shares. A killed broker leaves its gauges there, and they
     * would keep its cluster in memory.
     */
    public static void removeGauges() {
        MetricsRegistry registry = KafkaYammerMetrics.defaultRegistry();
        registry.allMetrics().forEach((name, metric) -> {
            if (metric instanceof Gauge) {
                registry.removeMetric(name);
            }
        });
    }

    /** Performs a controlled shutdown, like SIGTERM. */
    public void shutDown() throws IOException, InterruptedException {
        Thread hook = launcher.startThread(process, "kafka-shutdown-hook", () -> call(server, "shutdown"));
        if (!VirtualTime.join(hook, SHUTDOWN_TIMEOUT)) {
            throw new IllegalStateException("broker " + id + " did not shut down");
        }
        kill();
    }

    /** Returns an attribute of the relay's MBean. */
    public long relayCounter(String attribute) throws JMException {
        return (Long) ((MBeanServer) process.mbeanServer()).getAttribute(new ObjectName("walbridge:type=Relay"), attribute);
    }

    /** Returns the bytes that the process has charged to its quota leader.replication.throttled.rate. */
    public long leaderThrottledBytes() {
        return ((Double) leaderThrottledBytes.metricValue()).longValue();
    }

    /** Returns the bytes that the process has charged to its quota follower.replication.throttled.rate. */
    public long followerThrottledBytes() {
        return ((Double) followerThrottledBytes.metricValue()).longValue();
    }

    /** Adds a total to a quota's sensor, which itself has only a rate. */
    private static KafkaMetric countThrottledBytes(Object[] replicaManagerArguments, String quotaName, String sensorName)
            throws ReflectiveOperationException {
        Metrics metrics = (Metrics) find(replicaManagerArguments, "Metrics");
        Object quota = call(find(replicaManagerArguments, "QuotaManagers"), quotaName);
        quota.getClass().getMethod("record", long.class).invoke(quota, 0L); // This creates the sensor.
        MetricName name = metrics.metricName(quotaName + "-throttled-bytes", "simulator");
        metrics.getSensor(sensorName).add(name, new CumulativeSum());
        return metrics.metric(name);
    }

    private static Object find(Object[] objects, String className) {
        return Stream.of(objects).filter(object -> object != null && object.getClass().getSimpleName().equals(className))
                .findFirst().orElseThrow();
    }

    private static Object call(Object target, String method) throws ReflectiveOperationException {
        return target.getClass().getMethod(method).invoke(target);
    }

    /** Passes the broker's events on to the agent, if there is one. */
    private final class Lifecycle implements BrokerLifecycle {
        private final List<BrokerLifecycle> agents;

        Lifecycle(List<BrokerLifecycle> agents) {
            this.agents = agents;
        }

        @Override
        public void created(Object replicaManager, Object[] arguments) {
            KafkaNode.this.replicaManager = replicaManager;
            logDirectoryFailures = find(arguments, "LogDirFailureChannel");
            try {
                leaderThrottledBytes = countThrottledBytes(arguments, "leader", "LeaderReplication");
                followerThrottledBytes = countThrottledBytes(arguments, "follower", "FollowerReplication");
            } catch (ReflectiveOperationException e) {
                throw new LinkageError("cannot find the replication quota", e);
            }
            agents.forEach(agent -> agent.created(replicaManager, arguments));
        }

        @Override
        public void shutdownRequested() {
            agents.forEach(BrokerLifecycle::shutdownRequested);
        }

        @Override
        public void shuttingDown() {
            agents.forEach(BrokerLifecycle::shuttingDown);
        }
    }
}
