// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent;

import io.walbridge.agent.backup.BackupConfig;
import io.walbridge.agent.broker.BrokerProperties;
import io.walbridge.agent.broker.ClientText;
import io.walbridge.agent.broker.MetaProperties;
import io.walbridge.agent.daemon.DaemonClient;
import io.walbridge.agent.pipelining.ProducePipelining;
import io.walbridge.agent.relay.RelayConfig;
import io.walbridge.agent.upload.StorageConfig;
import io.walbridge.agent.worker.LogThrottle;
import io.walbridge.agent.worker.WorkerLoop;
import io.walbridge.agent.zones.Zones;
import io.walbridge.proto.v1.AgentReport;
import io.walbridge.proto.v1.ReportAgentRequest;
import io.walbridge.proto.v1.UnsupportedFeature;
import io.walbridge.shim.GrpcRemoteWalStorageManagerConfig;
import org.apache.kafka.common.config.AbstractConfig;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

import java.io.IOException;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Optional;
import java.util.concurrent.locks.LockSupport;
import java.util.function.Supplier;
import java.util.stream.Stream;

/**
 * Sends the agent's state to the daemon every second: unsupported features, dynamic values that the agent ignores, and the backup's
 * status and retention pins. The broker may have no daemon, so the reports begin only once there is something to report.
 *
 * <p>It needs no hook and has its own connection, so it works if no feature can run, and it cannot delay the relay (ADR 8).
 */
final class AgentReporter implements WorkerLoop.Step {
    private static final String THREAD = "walbridge-reporter";
    private static final Duration INTERVAL = Duration.ofSeconds(1);
    private static final Duration REPORT_TIMEOUT = Duration.ofSeconds(5);
    private static final Duration STOP_TIMEOUT = Duration.ofSeconds(1);
    private static final Duration LOG_PERIOD = Duration.ofSeconds(30);
    /** Everyone with AlterConfigs can choose the names of ignored properties, so their number and length are limited. */
    private static final int MAX_IGNORED = 20;

    private static final Logger LOG = LoggerFactory.getLogger(AgentReporter.class);

    private final Map<Feature, String> reasons;
    private final AbstractConfig config;
    private final Supplier<Optional<AgentReport>> backup;
    private final WorkerLoop loop = new WorkerLoop(this, new LogThrottle(LOG_PERIOD));
    private final Thread thread = new Thread(this::run, THREAD);
    private List<String> loggedNames = List.of();
    /** Null until the first report. */
    private DaemonClient daemon;

    /**
     * @param reasons why each unsupported feature cannot run
     * @param config the KafkaConfig
     * @param backup returns the backup's report, or empty if the backup is inactive
     */
    AgentReporter(Map<Feature, String> reasons, AbstractConfig config, Supplier<Optional<AgentReport>> backup) {
        this.reasons = reasons;
        this.config = config;
        this.backup = backup;
    }

    void start() {
        thread.setDaemon(true);
        thread.start();
    }

    /** Sends a last report, so that the daemon does not alert about synchronous partitions that have moved to other brokers. */
    void close() throws InterruptedException {
        loop.stop();
        LockSupport.unpark(thread);
        thread.join(STOP_TIMEOUT.toMillis());
    }

    private void run() {
        loop.run();
        if (daemon != null) {
            daemon.close();
        }
    }

    @Override
    public void runOnce() {
        LockSupport.parkNanos(INTERVAL.toNanos());
        ReportAgentRequest.Builder state = findProblems();
        backup.get().ifPresent(state::setReport);
        send(state.build());
    }

    private void send(ReportAgentRequest state) {
        if (daemon == null && state.equals(ReportAgentRequest.getDefaultInstance())) {
            return;
        }
        try {
            if (daemon == null) {
                daemon = new DaemonClient(clientConfig(BrokerProperties.of(config)), THREAD);
            }
            daemon.report(state, REPORT_TIMEOUT);
        } catch (IOException | RuntimeException | LinkageError e) {
            // The broker's log already has the problems, and failed uploads report an unreachable daemon.
            LOG.debug("Cannot report to the daemon", e);
        }
    }

    /** Returns the ignored properties, and the unsupported features if the configuration enables any feature. */
    private ReportAgentRequest.Builder findProblems() {
        List<String> ignored = BrokerProperties.ignored(config).stream().limit(MAX_IGNORED).map(ClientText::truncate).toList();
        logIfChanged(ignored);
        ReportAgentRequest.Builder problems = ReportAgentRequest.newBuilder().addAllIgnoredProperties(ignored);
        Map<String, Object> properties = BrokerProperties.of(config);
        if (isAnyEnabled(properties)) {
            problems.addAllUnsupportedFeatures(describe(reasons, properties));
        }
        return problems;
    }

    private void logIfChanged(List<String> ignored) {
        if (!ignored.isEmpty() && !ignored.equals(loggedNames)) {
            LOG.warn("Ignoring the dynamic values of static or misspelled properties; delete them with kafka-configs.sh: {}", ignored);
        }
        loggedNames = ignored;
    }

    /** Returns only the settings that are needed to reach the daemon, so that another invalid setting cannot prevent the report. */
    private static GrpcRemoteWalStorageManagerConfig clientConfig(Map<String, ?> properties) throws IOException {
        Object target = new StorageConfig(properties).storageManagerConfig().get(GrpcRemoteWalStorageManagerConfig.TARGET);
        String daemonUser = Objects.toString(properties.get(GrpcRemoteWalStorageManagerConfig.BROKER_DAEMON_USER),
                GrpcRemoteWalStorageManagerConfig.DEFAULT_DAEMON_USER);
        String rack = Objects.toString(properties.get("broker.rack"), "").trim();
        Map<String, Object> settings = Map.of(
                GrpcRemoteWalStorageManagerConfig.TARGET, Objects.toString(target, GrpcRemoteWalStorageManagerConfig.DEFAULT_TARGET),
                GrpcRemoteWalStorageManagerConfig.DAEMON_USER, daemonUser,
                GrpcRemoteWalStorageManagerConfig.CLUSTER_ID, MetaProperties.clusterId(properties),
                GrpcRemoteWalStorageManagerConfig.BROKER_ID, MetaProperties.brokerId(properties),
                GrpcRemoteWalStorageManagerConfig.BROKER_RACK, rack);
        boolean logsSettings = false;
        return new GrpcRemoteWalStorageManagerConfig(settings, logsSettings);
    }

    private static boolean isAnyEnabled(Map<String, ?> properties) {
        return Stream.of(Feature.values()).anyMatch(feature -> isEnabled(feature, properties));
    }

    private static List<UnsupportedFeature> describe(Map<Feature, String> reasons, Map<String, ?> properties) {
        List<UnsupportedFeature> features = new ArrayList<>();
        reasons.forEach((feature, reason) -> features.add(UnsupportedFeature.newBuilder()
                .setName(feature.toString())
                .setReason(reason)
                .setEnabled(isEnabled(feature, properties))
                .build()));
        return features;
    }

    /** Whether the configuration enables a feature. The daemon reports itself as unhealthy if such a feature is unsupported. */
    private static boolean isEnabled(Feature feature, Map<String, ?> properties) {
        return switch (feature) {
            case ACCOUNTING -> false; // It has no setting.
            case SELECTOR -> isTrue(properties.get(Zones.SELECTOR));
            case RELAY -> isTrue(properties.get(RelayConfig.ENABLE));
            case PRODUCE_PIPELINING -> {
                Object pipelining = properties.get(ProducePipelining.ENABLE); // The default is true.
                boolean isNeeded = isEnabled(Feature.RELAY, properties) || isEnabled(Feature.SYNC_BACKUP, properties);
                yield isNeeded && (pipelining == null || isTrue(pipelining));
            }
            case BACKUP -> hasPatterns(properties.get(BackupConfig.TOPICS));
            case SYNC_BACKUP -> hasPatterns(properties.get(BackupConfig.SYNC_TOPICS));
        };
    }

    private static boolean hasPatterns(Object list) {
        return !Objects.toString(list, "").isBlank();
    }

    private static boolean isTrue(Object value) {
        return value != null && Boolean.parseBoolean(value.toString().trim());
    }
}
