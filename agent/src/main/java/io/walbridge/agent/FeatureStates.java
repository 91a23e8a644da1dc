// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent;

import io.walbridge.agent.backup.BackupConfig;
import io.walbridge.agent.broker.ListSyntax;
import io.walbridge.agent.pipelining.ProducePipelining;
import io.walbridge.agent.relay.RelayConfig;
import io.walbridge.agent.upload.StorageConfig;
import io.walbridge.agent.zones.Zones;
import io.walbridge.proto.v1.FeatureStatus;
import io.walbridge.proto.v1.FeatureStatus.State;

import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.ConcurrentHashMap;
import java.util.function.Supplier;
import java.util.stream.Stream;

/** The only record of whether each feature is off, running or failed (ADR 13). Thread-safe, and no method blocks. */
final class FeatureStates {
    static final String FAILED_TO_START = "it failed to start; see the broker's log";

    /** Why a feature cannot run until the broker restarts. */
    private final Map<Feature, String> disabled = new ConcurrentHashMap<>();
    /** Returns why a feature that has started cannot run at present. */
    private final Map<Feature, Supplier<Optional<String>>> currentFailures = new ConcurrentHashMap<>();

    /** Records that a feature cannot run until the broker restarts. The first reason counts. */
    void disable(Feature feature, String reason) {
        disabled.putIfAbsent(feature, reason);
        if (feature == Feature.BACKUP) {
            disabled.putIfAbsent(Feature.SYNC_BACKUP, reason); // The high watermark waits for the backup's upload.
        }
    }

    /** Adds the source of the failures that a feature can have after its start. It must not block. */
    void watch(Feature feature, Supplier<Optional<String>> failure) {
        currentFailures.put(feature, failure);
    }

    /** Returns why a feature cannot run, whether or not it is enabled. */
    Optional<String> failure(Feature feature) {
        return Optional.ofNullable(disabled.get(feature)).or(currentFailures.getOrDefault(feature, Optional::empty));
    }

    /** Returns the state of every feature under the broker's current properties. */
    List<FeatureStatus> describe(Map<String, ?> properties) {
        return Stream.of(Feature.values()).map(feature -> describe(feature, properties)).toList();
    }

    private FeatureStatus describe(Feature feature, Map<String, ?> properties) {
        Optional<String> failure = failure(feature);
        State state = State.STATE_OFF;
        if (isEnabled(feature, properties)) {
            state = failure.isPresent() ? State.STATE_FAILED : State.STATE_RUNNING;
        }
        return FeatureStatus.newBuilder().setName(nameOf(feature)).setState(state).setReason(failure.orElse("")).build();
    }

    /** The constants of the protobuf enum are those of {@link Feature}, with a prefix. */
    private static FeatureStatus.Name nameOf(Feature feature) {
        return FeatureStatus.Name.valueOf("NAME_" + feature.name());
    }

    private boolean isEnabled(Feature feature, Map<String, ?> properties) {
        return switch (feature) {
            case ACCOUNTING -> !disabled.containsKey(feature); // It has no setting, so an operator could not end its failure.
            case SELECTOR -> isTrue(properties.get(Zones.SELECTOR));
            case RELAY -> isTrue(properties.get(RelayConfig.ENABLE));
            case PRODUCE_PIPELINING -> {
                Object pipelining = properties.get(ProducePipelining.ENABLE); // The default is true.
                boolean isNeeded = isEnabled(Feature.RELAY, properties) || isEnabled(Feature.SYNC_BACKUP, properties);
                yield isNeeded && (pipelining == null || isTrue(pipelining));
            }
            case BACKUP -> hasPatterns(properties.get(BackupConfig.TOPICS));
            case SYNC_BACKUP -> hasPatterns(properties.get(BackupConfig.SYNC_TOPICS));
            case GROUP_BACKUP -> {
                boolean hasTopics = isEnabled(Feature.BACKUP, properties) || isEnabled(Feature.SYNC_BACKUP, properties);
                // A failure of the backup needs no second report. A third-party storage manager cannot store groups.
                yield hasTopics && failure(Feature.BACKUP).isEmpty() && new StorageConfig(properties).usesDaemon();
            }
        };
    }

    private static boolean hasPatterns(Object list) {
        return !ListSyntax.parse(list).isEmpty();
    }

    private static boolean isTrue(Object value) {
        return value != null && Boolean.parseBoolean(value.toString().trim());
    }
}
