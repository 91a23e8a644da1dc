// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent;

import io.walbridge.agent.backup.BackupConfig;
import io.walbridge.agent.broker.MetaProperties;
import io.walbridge.agent.durable.DurableAcksConfig;
import io.walbridge.agent.relay.RelayConfig;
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
    private static final Duration PERIOD = Duration.ofSeconds(10);
    private static final Duration CONFIG_CHECK_INTERVAL = Duration.ofSeconds(1);

    private static final Logger LOG = LoggerFactory.getLogger(FeatureReporter.class);

    private FeatureReporter() {}

    /**
     * Starts a thread that reports whenever a feature is enabled. Until then it only checks the configuration.
     *
     * @param config the KafkaConfig, whose originals follow dynamic changes
     */
    static void start(Map<Feature, String> reasons, AbstractConfig config) {
        Thread thread = new Thread(() -> {
            while (true) {
                try {
                    reportWhileEnabled(reasons, config);
                } catch (IOException | RuntimeException | LinkageError e) {
                    LOG.debug("Cannot report the unsupported features", e);
                }
                LockSupport.parkNanos(CONFIG_CHECK_INTERVAL.toNanos());
            }
        }, THREAD);
        thread.setDaemon(true);
        thread.start();
    }

    /** Returns, and closes its connection, once all features are disabled. */
    static void reportWhileEnabled(Map<Feature, String> reasons, AbstractConfig config) throws IOException {
        Map<String, Object> properties = config.originals();
        if (!isAnyEnabled(properties)) {
            return;
        }
        ReportAgentRequest identity = ReportAgentRequest.newBuilder()
                .setClusterId(MetaProperties.clusterId(properties)).setBrokerId(MetaProperties.brokerId(properties))
                .build();
        String rack = Objects.toString(properties.get("broker.rack"), "").trim();
        try (WalClient daemon = new WalClient(new GrpcRemoteWalStorageManagerConfig(Map.of(
                GrpcRemoteWalStorageManagerConfig.TARGET, Objects.toString(properties.get("rwsm.config." + GrpcRemoteWalStorageManagerConfig.TARGET),
                        GrpcRemoteWalStorageManagerConfig.DEFAULT_TARGET),
                GrpcRemoteWalStorageManagerConfig.DAEMON_USER,
                Objects.toString(properties.get(RelayClient.DAEMON_USER), RelayClient.DEFAULT_DAEMON_USER),
                GrpcRemoteWalStorageManagerConfig.CLUSTER_ID, identity.getClusterId(),
                GrpcRemoteWalStorageManagerConfig.BROKER_ID, identity.getBrokerId(),
                GrpcRemoteWalStorageManagerConfig.BROKER_RACK, rack), false), THREAD)) {
            for (; isAnyEnabled(properties); properties = config.originals()) {
                try {
                    daemon.report(identity.toBuilder().addAllUnsupportedFeatures(describe(reasons, properties))
                            .build(), PERIOD);
                } catch (RemoteStorageException e) {
                    LOG.debug("Cannot send the unsupported features to the daemon", e);
                }
                LockSupport.parkNanos(PERIOD.toNanos());
            }
        }
    }

    private static boolean isAnyEnabled(Map<String, ?> properties) {
        return Stream.of(Feature.values()).anyMatch(feature -> isEnabled(feature, properties));
    }

    private static List<UnsupportedFeature> describe(Map<Feature, String> reasons, Map<String, ?> properties) {
        return reasons.entrySet().stream().map(entry -> UnsupportedFeature.newBuilder()
                .setName(entry.getKey().toString()).setReason(entry.getValue())
                .setEnabled(isEnabled(entry.getKey(), properties)).build()).toList();
    }

    private static boolean isEnabled(Feature feature, Map<String, ?> properties) {
        return switch (feature) {
            case ACCOUNTING -> false; // It has no setting.
            case SELECTOR -> isTrue(properties.get(Zones.SELECTOR), false);
            case RELAY -> isTrue(properties.get(RelayConfig.ENABLE), false);
            case PRODUCE_PIPELINING ->
                    isEnabled(Feature.RELAY, properties) && isTrue(properties.get(RelayConfig.PIPELINING), true);
            case BACKUP -> isTrue(properties.get(BackupConfig.ENABLE), false);
            case DURABLE_ACKS -> isTrue(properties.get(DurableAcksConfig.ENABLE), false);
        };
    }

    private static boolean isTrue(Object value, boolean ifUnset) {
        return value == null ? ifUnset : Boolean.parseBoolean(value.toString().trim());
    }
}
