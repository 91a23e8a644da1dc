// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent;

import io.walbridge.agent.backup.BackupConfig;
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
 * Reports the unsupported features to the daemon, for {@code walbridge status}. It uses no hook and has its own
 * connection, because the relay and the backup may be the ones that cannot run. Failures are only logged at debug
 * level: the broker's log already has the reasons.
 */
final class FeatureReporter {
    private static final String THREAD = "walbridge-unsupported-features";
    private static final Duration REPORT_INTERVAL = Duration.ofSeconds(10);
    private static final Duration CONFIG_CHECK_INTERVAL = Duration.ofSeconds(1);

    private static final Logger LOG = LoggerFactory.getLogger(FeatureReporter.class);

    private FeatureReporter() {}

    /**
     * Starts a thread that reports while the configuration enables any feature. A broker on which none is enabled may have no
     * daemon, so until then the thread only checks the configuration.
     *
     * @param config the KafkaConfig, whose originals follow dynamic changes
     */
    static void start(Map<Feature, String> reasons, AbstractConfig config) {
        Thread thread = new Thread(() -> run(reasons, config), THREAD);
        thread.setDaemon(true);
        thread.start();
    }

    private static void run(Map<Feature, String> reasons, AbstractConfig config) {
        while (true) {
            try {
                reportWhileEnabled(reasons, config);
            } catch (IOException | RuntimeException | LinkageError e) {
                LOG.debug("Cannot report the unsupported features", e);
            }
            LockSupport.parkNanos(CONFIG_CHECK_INTERVAL.toNanos());
        }
    }

    /** Reports periodically. It closes its connection and returns once the configuration enables no feature. */
    static void reportWhileEnabled(Map<Feature, String> reasons, AbstractConfig config) throws IOException {
        Map<String, Object> properties = config.originals();
        if (!isAnyEnabled(properties)) {
            return;
        }
        ReportAgentRequest identity = ReportAgentRequest.newBuilder()
                .setClusterId(MetaProperties.clusterId(properties))
                .setBrokerId(MetaProperties.brokerId(properties))
                .build();
        try (WalClient daemon = new WalClient(clientConfig(identity, properties), THREAD)) {
            while (isAnyEnabled(properties)) {
                ReportAgentRequest report = identity.toBuilder().addAllUnsupportedFeatures(describe(reasons, properties)).build();
                try {
                    daemon.report(report, REPORT_INTERVAL);
                } catch (RemoteStorageException e) {
                    LOG.debug("Cannot send the unsupported features to the daemon", e);
                }
                LockSupport.parkNanos(REPORT_INTERVAL.toNanos());
                properties = config.originals();
            }
        }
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
