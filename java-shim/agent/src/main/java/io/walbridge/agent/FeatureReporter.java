// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent;

import io.walbridge.agent.kafka.AckEvents;
import io.walbridge.agent.kafka.Feature;
import io.walbridge.agent.kafka.MetaProperties;
import io.walbridge.agent.relay.Relay;
import io.walbridge.agent.relay.RelayConfig;
import io.walbridge.agent.upload.RemoteWalManagerConfig;
import io.walbridge.proto.v1.ReportAgentRequest;
import io.walbridge.proto.v1.UnsupportedFeature;
import io.walbridge.shim.GrpcRemoteWalStorageManagerConfig;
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

/**
 * Reports the unsupported features to the daemon, for {@code walbridge status}. It uses no hook and has its own
 * connection, because the relay and the upload may be the ones that cannot run. Failures are only logged at debug
 * level: the broker's log already has the reasons.
 */
final class FeatureReporter {
    private static final String THREAD = "walbridge-unsupported-features";
    private static final Duration PERIOD = Duration.ofSeconds(10);

    private static final Logger LOG = LoggerFactory.getLogger(FeatureReporter.class);

    private FeatureReporter() {}

    /**
     * Reports until the JVM exits.
     *
     * @param config the KafkaConfig, whose originals follow dynamic changes
     */
    static void start(Map<Feature, String> reasons, AbstractConfig config) {
        Thread thread = new Thread(() -> {
            try {
                run(reasons, config);
            } catch (IOException | RuntimeException | LinkageError e) {
                LOG.debug("Cannot report the unsupported features", e);
            }
        }, THREAD);
        thread.setDaemon(true);
        thread.start();
    }

    private static void run(Map<Feature, String> reasons, AbstractConfig config) throws IOException {
        Map<String, Object> properties = config.originals();
        ReportAgentRequest identity = ReportAgentRequest.newBuilder()
                .setClusterId(MetaProperties.clusterId(properties)).setBrokerId(MetaProperties.brokerId(properties))
                .build();
        String rack = Objects.toString(properties.get("broker.rack"), "").trim();
        WalClient daemon = new WalClient(new GrpcRemoteWalStorageManagerConfig(Map.of(
                GrpcRemoteWalStorageManagerConfig.TARGET, Relay.daemonTarget(properties),
                GrpcRemoteWalStorageManagerConfig.CLUSTER_ID, identity.getClusterId(),
                GrpcRemoteWalStorageManagerConfig.BROKER_ID, identity.getBrokerId(),
                GrpcRemoteWalStorageManagerConfig.BROKER_RACK, rack), false), THREAD);
        while (true) {
            try {
                daemon.report(identity.toBuilder().addAllUnsupportedFeatures(describe(reasons, config.originals()))
                        .build(), PERIOD);
            } catch (RemoteStorageException e) {
                LOG.debug("Cannot send the unsupported features to the daemon", e);
            }
            LockSupport.parkNanos(PERIOD.toNanos());
        }
    }

    private static List<UnsupportedFeature> describe(Map<Feature, String> reasons, Map<String, ?> properties) {
        return reasons.entrySet().stream().map(entry -> UnsupportedFeature.newBuilder()
                .setName(entry.getKey().toString()).setReason(entry.getValue())
                .setEnabled(isEnabled(entry.getKey(), properties)).build()).toList();
    }

    private static boolean isEnabled(Feature feature, Map<String, ?> properties) {
        return switch (feature) {
            case RELAY -> isTrue(properties.get(RelayConfig.ENABLE), false);
            case PRODUCE_PIPELINING ->
                    isEnabled(Feature.RELAY, properties) && isTrue(properties.get(RelayConfig.PIPELINING), true);
            case WAL_UPLOAD -> isTrue(properties.get(RemoteWalManagerConfig.ENABLE), false);
            case DURABLE_ACKS -> isTrue(properties.get(AckEvents.ENABLE), false);
        };
    }

    private static boolean isTrue(Object value, boolean ifUnset) {
        return value == null ? ifUnset : Boolean.parseBoolean(value.toString().trim());
    }
}
