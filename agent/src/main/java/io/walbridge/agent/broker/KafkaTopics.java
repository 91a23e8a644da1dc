// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.broker;

import java.util.Set;

/**
 * The topics that Kafka itself writes. They describe one cluster, so they have no backup. Other programs also give their
 * topics two leading underscores. The CLI has the same names in catalog.IsKafkaTopic.
 */
public final class KafkaTopics {
    private static final Set<String> NAMES = Set.of(
            "__cluster_metadata", "__consumer_offsets", "__remote_log_metadata", "__share_group_state", "__transaction_state");

    private KafkaTopics() {}

    /** Whether a topic is one of Kafka's own. */
    public static boolean contains(String topic) {
        return NAMES.contains(topic);
    }
}
