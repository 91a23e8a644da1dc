// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.backup;

import io.walbridge.agent.broker.Broker;
import io.walbridge.agent.broker.LeaderPartition;
import io.walbridge.agent.groups.GroupCoordinator;
import io.walbridge.proto.frame.v1.TopicSettings;
import org.apache.kafka.common.Uuid;
import org.apache.kafka.common.config.TopicConfig;

import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.TreeMap;
import java.util.function.Predicate;

/** Reads the settings with which a replay creates a topic again (ADR 25). */
final class StoredSettings {
    /** No sensible value is longer. */
    private static final int MAX_VALUE_LENGTH = 64;
    /** The bytes of a report that the settings may take. */
    private static final int REPORT_BYTES = 4 << 20;
    /**
     * The settings that decide which records a topic keeps. Each topic stores what it inherits for them, because the pin of a deleted topic
     * outlasts a change of the broker's defaults.
     */
    private static final List<String> INHERITED_KEYS =
            List.of(TopicConfig.CLEANUP_POLICY_CONFIG, TopicConfig.RETENTION_MS_CONFIG, TopicConfig.RETENTION_BYTES_CONFIG);

    private StoredSettings() {}

    /**
     * Returns the settings of the selected topics whose first partition is one of the leaders, as far as they fit into a report. A
     * deletion empties a topic's settings, so they are valid only if the topic still exists after this call.
     */
    static Map<Uuid, TopicSettings> read(Broker broker, List<LeaderPartition> leaders, Predicate<String> isSelected,
            Predicate<String> isSynchronous) {
        List<LeaderPartition> firsts = leaders.stream().filter(l -> l.id().partition() == 0 && isSelected.test(l.id().topic())).toList();
        if (firsts.isEmpty()) {
            return Map.of();
        }
        Uuid offsetsTopic = broker.topicId(GroupCoordinator.OFFSETS_TOPIC);
        int offsetsPartitions = offsetsTopic == null ? 0 : broker.partitionCount(offsetsTopic);
        // A log's configuration is no source for these: it still has a deleted override when the metadata no longer does.
        Map<String, String> inherited = readDefaults(broker);
        inherited.keySet().retainAll(INHERITED_KEYS);
        Map<Uuid, TopicSettings> settings = new HashMap<>();
        Map<Uuid, Integer> bytes = new HashMap<>();
        for (LeaderPartition leader : firsts) {
            String topic = leader.id().topic();
            TopicSettings read = read(broker, topic, inherited)
                    .setSynchronous(isSynchronous.test(topic)).setOffsetsPartitions(offsetsPartitions).build();
            settings.put(leader.id().topicId(), read);
            bytes.put(leader.id().topicId(), read.getSerializedSize());
        }
        Set<Uuid> fitting = ReportBudget.fitting(bytes, REPORT_BYTES);
        settings.keySet().retainAll(fitting);
        return settings;
    }

    /** Returns the values that all topics inherit from the broker, except for Kafka's internal settings, which no client can read. */
    static Map<String, String> readDefaults(Broker broker) {
        Map<String, String> defaults = new TreeMap<>(broker.topicDefaults());
        defaults.keySet().removeIf(key -> key.startsWith("internal."));
        return defaults;
    }

    private static TopicSettings.Builder read(Broker broker, String topic, Map<String, String> inherited) {
        TopicSettings.Builder settings = TopicSettings.newBuilder().setReplicationFactor(broker.replicationFactor(topic));
        Map<String, String> overrides = new TreeMap<>(broker.topicOverrides(topic));
        overrides.keySet().removeIf(key -> key.endsWith(".throttled.replicas"));
        overrides.forEach((key, value) -> {
            if (value.length() <= MAX_VALUE_LENGTH) {
                settings.putOverrides(key, value);
            } else {
                settings.addOmittedKeys(key);
            }
        });
        inherited.forEach((key, value) -> {
            if (!overrides.containsKey(key)) {
                settings.putDefaults(key, value);
            }
        });
        return settings;
    }
}
