// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent;

import io.walbridge.agent.backup.BackupConfig;
import io.walbridge.agent.broker.BrokerProperties;
import io.walbridge.agent.broker.ClientText;
import io.walbridge.agent.broker.MetaProperties;
import io.walbridge.agent.relay.RelayConfig;
import io.walbridge.agent.upload.StorageConfig;
import io.walbridge.agent.zones.Zones;
import io.walbridge.proto.v1.ReportAgentRequest;
import io.walbridge.proto.v1.UnsupportedFeature;
import io.walbridge.shim.GrpcRemoteWalStorageManagerConfig;
import io.walbridge.shim.RelayClient;
import io.walbridge.shim.WalClient;
import org.apache.kafka.common.config.AbstractConfig;
import org.apache.kafka.server.log.remote.storage.RemoteStorageException;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

import java.io.IOException;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.concurrent.locks.LockSupport;
import java.util.stream.Stream;

/**
 * Reports two kinds of problems to the daemon, for {@code walbridge status} and {@code doctor}: unsupported features, and dynamic
 * values that the agent ignores. It uses no hook and has its own connection, because the relay and the backup may be the ones that
 * cannot run. Failures are only logged at debug level: the broker's log already has the problems.
 */
final class FeatureReporter {
    private static final String THREAD = "walbridge-reporter";
    private static final Duration REPORT_INTERVAL = Duration.ofSeconds(10);
    private static final Duration CONFIG_CHECK_INTERVAL = Duration.ofSeconds(1);
    /** Everyone with AlterConfigs can choose the names of ignored properties, so their number and length are limited. */
    private static final int MAX_IGNORED = 20;

    private static final Logger LOG = LoggerFactory.getLogger(FeatureReporter.class);

    private final Map<Feature, String> reasons;
    private final AbstractConfig config;
    private List<String> loggedNames = List.of();

    /**
     * @param reasons why each unsupported feature cannot run
     * @param config the KafkaConfig
     */
    FeatureReporter(Map<Feature, String> reasons, AbstractConfig config) {
        this.reasons = reasons;
        this.config = config;
    }

    /** Starts a thread that runs until it is interrupted. The broker may have no daemon, so it connects only to report a problem. */
    static Thread start(Map<Feature, String> reasons, AbstractConfig config) {
        Thread thread = new Thread(new FeatureReporter(reasons, config)::run, THREAD);
        thread.setDaemon(true);
        thread.start();
        return thread;
    }

    private void run() {
        while (!Thread.currentThread().isInterrupted()) {
            try {
                reportProblems();
            } catch (IOException | RuntimeException | LinkageError e) {
                LOG.debug("Cannot report to the daemon", e);
            }
            LockSupport.parkNanos(CONFIG_CHECK_INTERVAL.toNanos());
        }
    }

    /** Reports periodically. It closes its connection and returns once there is no problem, or the thread is interrupted. */
    void reportProblems() throws IOException {
        ReportAgentRequest problems = findProblems();
        if (isEmpty(problems)) {
            return;
        }
        Map<String, Object> properties = BrokerProperties.of(config);
        ReportAgentRequest identity = ReportAgentRequest.newBuilder()
                .setClusterId(MetaProperties.clusterId(properties))
                .setBrokerId(MetaProperties.brokerId(properties))
                .build();
        try (WalClient daemon = new WalClient(clientConfig(identity, properties), THREAD)) {
            while (!isEmpty(problems) && !Thread.currentThread().isInterrupted()) {
                try {
                    daemon.report(identity.toBuilder().mergeFrom(problems).build(), REPORT_INTERVAL);
                } catch (RemoteStorageException e) {
                    LOG.debug("Cannot report to the daemon", e);
                }
                LockSupport.parkNanos(REPORT_INTERVAL.toNanos());
                problems = findProblems();
            }
        }
    }

    /** Returns the ignored properties, and the unsupported features if the configuration enables any feature. */
    private ReportAgentRequest findProblems() {
        List<String> ignored = BrokerProperties.ignored(config).stream().limit(MAX_IGNORED).map(ClientText::truncate).toList();
        logIfChanged(ignored);
        ReportAgentRequest.Builder problems = ReportAgentRequest.newBuilder().addAllIgnoredProperties(ignored);
        Map<String, Object> properties = BrokerProperties.of(config);
        if (isAnyEnabled(properties)) {
            problems.addAllUnsupportedFeatures(describe(reasons, properties));
        }
        return problems.build();
    }

    private void logIfChanged(List<String> ignored) {
        if (!ignored.isEmpty() && !ignored.equals(loggedNames)) {
            LOG.warn("Ignoring the dynamic values of static or misspelled properties; delete them with kafka-configs.sh: {}", ignored);
        }
        loggedNames = ignored;
    }

    private static boolean isEmpty(ReportAgentRequest problems) {
        return problems.equals(ReportAgentRequest.getDefaultInstance());
    }

    /** Returns only the settings that are needed to reach the daemon, so that another invalid setting cannot prevent the report. */
    private static GrpcRemoteWalStorageManagerConfig clientConfig(ReportAgentRequest identity, Map<String, ?> properties) {
        Object target = properties.get(StorageConfig.DEFAULT_IMPL_PREFIX + GrpcRemoteWalStorageManagerConfig.TARGET);
        Object daemonUser = properties.get(RelayClient.DAEMON_USER);
        String rack = Objects.toString(properties.get("broker.rack"), "").trim();
        Map<String, Object> settings = Map.of(
                GrpcRemoteWalStorageManagerConfig.TARGET, Objects.toString(target, GrpcRemoteWalStorageManagerConfig.DEFAULT_TARGET),
                GrpcRemoteWalStorageManagerConfig.DAEMON_USER, Objects.toString(daemonUser, RelayClient.DEFAULT_DAEMON_USER),
                GrpcRemoteWalStorageManagerConfig.CLUSTER_ID, identity.getClusterId(),
                GrpcRemoteWalStorageManagerConfig.BROKER_ID, identity.getBrokerId(),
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
                Object pipelining = properties.get(RelayConfig.PIPELINING); // The default is true.
                yield isEnabled(Feature.RELAY, properties) && (pipelining == null || isTrue(pipelining));
            }
            case BACKUP -> isTrue(properties.get(BackupConfig.ENABLE));
            case SYNC_BACKUP -> !Objects.toString(properties.get(BackupConfig.SYNC_TOPICS), "").isBlank();
        };
    }

    private static boolean isTrue(Object value) {
        return value != null && Boolean.parseBoolean(value.toString().trim());
    }
}
