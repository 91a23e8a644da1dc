// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.durable;

import io.walbridge.agent.broker.BrokerState;
import io.walbridge.agent.broker.RemovedKeys;
import io.walbridge.agent.broker.TopicRules;
import org.apache.kafka.common.config.AbstractConfig;
import org.apache.kafka.common.config.ConfigException;

import java.util.List;
import java.util.regex.Pattern;

/**
 * The topics for which durable acks are configured. They are read directly from the broker's configuration, so they are
 * known even if the backup is disabled or another property is invalid. Thread-safe.
 */
final class DurableTopics {
    private final BrokerState metadata;
    private AbstractConfig parsed;
    private boolean parsedAfterStart;
    private List<Pattern> patterns;

    DurableTopics(BrokerState metadata) {
        this.metadata = metadata;
    }

    /**
     * Returns the patterns, or null if they are unknown. An invalid value keeps the previous patterns, unless these
     * date from before the broker had started: they may be static ones that a dynamic value overrides.
     */
    synchronized List<Pattern> patterns() {
        boolean started = metadata.hasStarted();
        AbstractConfig config = metadata.config();
        if (config != parsed) {
            try {
                RemovedKeys.DURABLE_ACKS.check(config.originals()); // Ignoring one would deselect its topics.
                patterns = TopicRules.patterns(config.originals(), AckEvents.TOPICS);
            } catch (ConfigException e) {
                patterns = parsedAfterStart ? patterns : null;
            }
            parsed = config;
        }
        parsedAfterStart = started;
        return patterns;
    }
}
