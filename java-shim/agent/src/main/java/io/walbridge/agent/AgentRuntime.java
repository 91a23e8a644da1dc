// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent;

import io.walbridge.agent.kafka.BrokerEvents;
import io.walbridge.agent.kafka.Feature;
import io.walbridge.agent.kafka.HookMismatchException;
import io.walbridge.agent.kafka.KafkaBroker;
import io.walbridge.agent.kafka.KafkaVersion;
import io.walbridge.agent.relay.Relay;
import io.walbridge.agent.upload.UploadController;
import org.apache.kafka.common.Reconfigurable;
import org.apache.kafka.common.config.AbstractConfig;
import org.apache.kafka.common.config.ConfigException;
import org.apache.kafka.common.metrics.Metrics;
import org.apache.kafka.server.log.remote.storage.RemoteStorageManager;
import org.apache.kafka.server.log.remote.storage.RemoteWalStorageManager;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

import java.lang.management.ManagementFactory;
import java.security.CodeSource;
import java.time.Duration;
import java.util.ArrayDeque;
import java.util.Arrays;
import java.util.Deque;
import java.util.Map;
import java.util.Objects;
import java.util.Optional;
import javax.management.JMException;
import javax.management.ObjectName;

/** Connects the upload and the relay, which are independent, to the broker's configuration, metrics and JMX. */
final class AgentRuntime {
    private static final String MBEAN = "walbridge:type=RemoteWalManager";
    private static final String RELAY_MBEAN = "walbridge:type=Relay";

    private static final Logger LOG = LoggerFactory.getLogger(AgentRuntime.class);

    private final KafkaBroker broker;
    private final UploadController upload;
    /** Run in reverse order of registration. */
    private final Deque<Cleanup> cleanups = new ArrayDeque<>();
    /** Null unless the relay has started. */
    private Relay relay;

    private interface Cleanup {
        void run() throws JMException;
    }

    private AgentRuntime(KafkaBroker broker, Metrics metrics, boolean canUpload) throws JMException {
        this.broker = broker;
        upload = new UploadController(broker);
        try {
            if (canUpload) {
                register(upload, MBEAN);
            }
            BrokerMetrics brokerMetrics = new BrokerMetrics(metrics, upload);
            cleanups.push(brokerMetrics::close);
        } catch (JMException | RuntimeException | Error e) {
            runCleanups();
            throw e;
        }
    }

    /**
     * Starts the features that this broker supports, and logs and reports the others. Returns empty if there are none.
     *
     * @param arguments the ReplicaManager's constructor arguments, which include the configuration and the metrics
     */
    static Optional<AgentRuntime> start(Object replicaManager, Object[] arguments) throws Exception {
        Map<Feature, String> unsupported = unsupportedFeatures(replicaManager, arguments);
        if (!unsupported.isEmpty()) {
            FeatureReporter.start(unsupported, find(arguments, AbstractConfig.class));
        }
        String noRelay = unsupported.get(Feature.RELAY);
        String noUpload = unsupported.get(Feature.WAL_UPLOAD);
        if (noRelay != null && noUpload != null) {
            LOG.error("Walbridge is disabled: {}", noRelay);
            return Optional.empty();
        }
        AgentRuntime runtime =
                new AgentRuntime(KafkaBroker.of(replicaManager), find(arguments, Metrics.class), noUpload == null);
        runtime.startDaemon();
        if (noUpload == null) {
            // Read the configuration after registering for changes, so that none is missed.
            runtime.upload.configureInitial(runtime.broker.config());
        } else {
            LOG.error("The WAL upload is not supported: {}", noUpload);
        }
        if (noRelay == null) {
            runtime.startRelay();
        } else {
            LOG.error("The relay is disabled: {}", noRelay);
        }
        return Optional.of(runtime);
    }

    private static Map<Feature, String> unsupportedFeatures(Object replicaManager, Object[] arguments) {
        if (BrokerEvents.usesZooKeeper(arguments)) {
            return Feature.all(BrokerEvents.ZOOKEEPER);
        }
        if (shippedByKafka()) {
            return Feature.all("Kafka " + KafkaVersion.get() + " ships its own KIP-1176 classes");
        }
        Map<String, ?> properties = BrokerEvents.properties(arguments);
        if (!KafkaVersion.isTested(KafkaVersion.get()) && KafkaVersion.allowsUntested(properties)) {
            LOG.warn("Running on the untested Kafka {}, because {} is true", KafkaVersion.get(),
                    KafkaVersion.ALLOW_UNTESTED);
        }
        return Feature.unsupported(replicaManager.getClass().getClassLoader(), properties);
    }

    private static <T> T find(Object[] arguments, Class<T> type) {
        return Arrays.stream(arguments).filter(type::isInstance).map(type::cast).findFirst().orElseThrow();
    }

    /** Starts the daemon as a child process, if configured. */
    private void startDaemon() {
        Map<String, Object> properties = broker.config();
        Object command = properties.get(DaemonProcess.COMMAND);
        if (command == null || command.toString().isBlank()) {
            return;
        }
        DaemonProcess daemon = new DaemonProcess(command.toString(), Duration.ofSeconds(1));
        cleanups.push(daemon::close);
    }

    /** A failure leaves fetches direct and does not affect the upload. */
    private void startRelay() {
        try {
            relay = new Relay(broker, broker.clusterView(), broker.config());
            cleanups.push(relay::close);
            register(relay, RELAY_MBEAN);
            relay.configureInitial(broker.config());
        } catch (ConfigException e) {
            LOG.error("The relay is disabled: {}", e.getMessage());
        } catch (HookMismatchException | JMException | RuntimeException | Error e) {
            LOG.error("The relay is disabled: it failed to start", e);
        }
    }

    /** Registers a component for dynamic reconfiguration and with JMX. */
    private void register(Reconfigurable component, String mbean) throws JMException {
        broker.addReconfigurable(component);
        cleanups.push(() -> broker.removeReconfigurable(component));
        ObjectName name = new ObjectName(mbean);
        ManagementFactory.getPlatformMBeanServer().registerMBean(component, name);
        cleanups.push(() -> ManagementFactory.getPlatformMBeanServer().unregisterMBean(name));
    }

    /** Prepares a controlled shutdown. See {@link Relay#drain} and {@link UploadController#flush}. */
    void flush() {
        try {
            if (relay != null) {
                relay.drain();
            }
            upload.flush();
        } catch (InterruptedException e) {
            Thread.currentThread().interrupt();
        }
    }

    /** Flushes and stops the upload, then releases all resources. */
    void close() throws InterruptedException {
        try {
            upload.close();
        } finally {
            runCleanups();
        }
    }

    private void runCleanups() {
        while (!cleanups.isEmpty()) {
            try {
                cleanups.pop().run();
            } catch (JMException | RuntimeException e) {
                LOG.warn("Cannot unregister a Walbridge component from the broker", e);
            }
        }
    }

    /** Whether Kafka has its own KIP-1176 classes, which may be incompatible with the agent's. */
    private static boolean shippedByKafka() {
        CodeSource ours = RemoteWalStorageManager.class.getProtectionDomain().getCodeSource();
        CodeSource kafka = RemoteStorageManager.class.getProtectionDomain().getCodeSource();
        return ours != null && kafka != null && Objects.equals(ours.getLocation(), kafka.getLocation());
    }
}
