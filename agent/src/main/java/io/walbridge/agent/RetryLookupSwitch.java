// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent;

import io.walbridge.agent.backup.BackupConfig;
import io.walbridge.agent.broker.DynamicConfig;
import io.walbridge.agent.broker.ListSyntax;
import io.walbridge.agent.pipelining.PipelineEvents;
import io.walbridge.agent.pipelining.ProducePipelining;
import io.walbridge.agent.relay.RelayConfig;
import org.apache.kafka.common.config.ConfigException;

import java.util.Map;
import java.util.Set;

/**
 * Enables the lookup of retries once the broker's settings allow produce pipelining (ADR 20). It does not wait for a pipelined
 * request, because a retry can belong to a request that was pipelined before a restart, or by another leader.
 */
final class RetryLookupSwitch {
    private RetryLookupSwitch() {}

    /** Call it before the broker has applied its metadata. Kafka then delivers the dynamic settings before it accepts a request. */
    static void follow(DynamicConfig config) {
        config.subscribe(Set.of(ProducePipelining.ENABLE, RelayConfig.ENABLE, BackupConfig.SYNC_TOPICS), RetryLookupSwitch::apply);
        apply(config.properties());
    }

    private static void apply(Map<String, ?> properties) {
        if (allowsPipelining(properties)) {
            PipelineEvents.enableRetryLookup();
        }
    }

    static boolean allowsPipelining(Map<String, ?> properties) {
        try {
            boolean hasSyncTopics = !ListSyntax.parse(properties.get(BackupConfig.SYNC_TOPICS)).isEmpty();
            return ProducePipelining.isEnabled(properties) && (hasSyncTopics || RelayConfig.isEnabled(properties));
        } catch (ConfigException e) {
            return false; // The feature logs the invalid value.
        }
    }
}
