// SPDX-License-Identifier: Apache-2.0
package io.walbridge.simulator.cluster;

import io.walbridge.simulator.runtime.VirtualTime;
import io.walbridge.simulator.storage.ObjectStorage;
import io.walbridge.simulator.storage.StorageHost;

import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import java.util.stream.Collectors;

/** One KRaft controller and the brokers of a {@link ClusterSpec}. */
public final class Cluster {
    public static final int BROKER_PORT = 9092;

    private static final int CONTROLLER_ID = 50;
    private static final String CONTROLLER_ADDRESS = Zone.A.address(CONTROLLER_ID);
    static final String CONTROLLER_ENDPOINT = CONTROLLER_ADDRESS + ":9093";
    private static final Duration STARTUP_TIMEOUT = Duration.ofSeconds(60);

    private final ClusterSpec spec;
    private final TopicCatalog topics;
    private final ObjectStorage storage;
    private final SyncSelection syncSelection;
    private final KafkaNode controller;
    private final List<KafkaNode> brokers = new ArrayList<>();

    /** The nodes keep their files below the given directory. */
    public Cluster(ClusterSpec spec, TopicCatalog topics, Path directory, Launcher launcher, boolean hasAgent) {
        this.spec = spec;
        this.topics = topics;
        storage = ObjectStorage.install(spec.storage(), spec.copiesPerReader());
        syncSelection = new SyncSelection(spec);
        controller = new KafkaNode(CONTROLLER_ID, CONTROLLER_ADDRESS, directory.resolve("controller"), 1, controllerSettings(),
                launcher, false);
        for (BrokerSpec broker : spec.brokers()) {
            brokers.add(new KafkaNode(broker.id(), broker.address(), directory.resolve("broker-" + broker.id()),
                    broker.logDirectories(), brokerSettings(broker), launcher, hasAgent && broker.hasAgent()));
        }
    }

    /** Few threads and small buffers make a simulation cheaper. */
    private Map<String, String> commonSettings() {
        Map<String, String> settings = new HashMap<>();
        settings.put("controller.listener.names", "CONTROLLER");
        settings.put("controller.quorum.voters", CONTROLLER_ID + "@" + CONTROLLER_ENDPOINT);
        settings.put(Settings.SESSION_TIMEOUT_MS, Long.toString(spec.sessionTimeout().toMillis()));
        settings.put(Settings.HEARTBEAT_INTERVAL_MS, "500");
        settings.put("auto.leader.rebalance.enable", "false");
        settings.put("num.network.threads", "1");
        settings.put("num.io.threads", "2");
        settings.put("background.threads", "1");
        settings.put("metric.reporters", "");
        settings.put("auto.include.jmx.reporter", "false");
        return settings;
    }

    private Map<String, String> controllerSettings() {
        Map<String, String> settings = commonSettings();
        settings.put("process.roles", "controller");
        settings.put("listeners", "CONTROLLER://" + CONTROLLER_ENDPOINT);
        return settings;
    }

    private Map<String, String> brokerSettings(BrokerSpec broker) {
        Map<String, String> settings = commonSettings();
        settings.put("process.roles", "broker");
        settings.put("listeners", "PLAINTEXT://" + broker.address() + ":" + BROKER_PORT);
        settings.put("broker.rack", broker.zone().rack());
        settings.put("auto.create.topics.enable", "false");
        settings.put("group.coordinator.threads", "1");
        settings.put("transaction.state.log.num.partitions", "1");
        settings.put("transaction.state.log.load.buffer.size", "65536");
        settings.put("log.cleaner.dedupe.buffer.size", "2097152");
        settings.put("log.index.size.max.bytes", "65536");
        settings.put("walbridge.subnets", Zone.subnets());
        settings.put(Settings.COOLDOWN_MAX_MS, Long.toString(Settings.SHORT_COOLDOWN_MS));
        settings.put("remote.log.wal.storage.manager.class.name", spec.storage().managerClass());
        settings.put(Settings.RELAY_ENABLE, "true");
        settings.putAll(broker.properties());
        return settings;
    }

    /** Starts all nodes, and waits for them. */
    public void start() throws InterruptedException {
        awaitStartup(controller.start());
        for (Thread startup : brokers.stream().map(KafkaNode::start).toList()) {
            awaitStartup(startup);
        }
    }

    /** Starts a broker that was killed or shut down, and waits until it is unfenced. */
    public void restart(int id) throws InterruptedException {
        storageOf(id).resetReadCounts();
        awaitStartup(broker(id).start());
    }

    private static void awaitStartup(Thread startup) throws InterruptedException {
        if (!VirtualTime.join(startup, STARTUP_TIMEOUT)) {
            throw new IllegalStateException(startup.getName() + " did not start");
        }
    }

    public ClusterSpec spec() {
        return spec;
    }

    public TopicCatalog topics() {
        return topics;
    }

    public SyncSelection syncSelection() {
        return syncSelection;
    }

    public KafkaNode controller() {
        return controller;
    }

    public KafkaNode broker(int id) {
        return brokers.get(id - 1);
    }

    public List<KafkaNode> brokers() {
        return List.copyOf(brokers);
    }

    public StorageHost storageOf(int id) {
        return storage.host(broker(id).address());
    }

    /** Returns a value for bootstrap.servers. */
    static String endpoints(List<KafkaNode> nodes) {
        return nodes.stream().map(broker -> broker.address() + ":" + BROKER_PORT).collect(Collectors.joining(","));
    }

    /** Returns the settings that all clients have. */
    public Properties clientProperties(String clientId) {
        Properties properties = new Properties();
        properties.put("bootstrap.servers", endpoints(brokers));
        properties.put("client.id", clientId);
        properties.put("enable.metrics.push", "false");
        properties.put("metric.reporters", "");
        properties.put("auto.include.jmx.reporter", "false");
        return properties;
    }
}
