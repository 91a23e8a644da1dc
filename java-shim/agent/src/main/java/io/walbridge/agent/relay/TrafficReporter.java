// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.relay;

import io.walbridge.agent.broker.TopicRules;
import io.walbridge.agent.pipelining.ProducePipelining;
import io.walbridge.agent.relay.hooks.LeaderTraffic;
import io.walbridge.proto.v1.RoutingConfig;
import io.walbridge.proto.v1.TopicRule;
import io.walbridge.proto.v1.TrafficReport;
import org.apache.kafka.common.config.ConfigException;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

import java.time.Duration;
import java.util.Map;
import java.util.Objects;
import java.util.Optional;

/** Builds the reports from which the leader's daemon routes topics. */
final class TrafficReporter {
    static final Duration INTERVAL = Duration.ofMillis(500);

    private static final Logger LOG = LoggerFactory.getLogger(TrafficReporter.class);

    private final LeaderTraffic traffic;
    private final ProducePipelining pipelining;
    private final Duration maxLag;
    private volatile Config config = new Config(null, false, RoutingConfig.getDefaultInstance());
    private long reportedAt = System.nanoTime();

    /** @param rules null if the properties are invalid */
    private record Config(TopicRules rules, boolean auto, RoutingConfig display) {
        TopicRule resolve(String topic, Object setting) {
            return rules == null ? TopicRule.TOPIC_RULE_UNSPECIFIED
                    : TopicRule.valueOf("TOPIC_RULE_" + rules.resolve(topic, setting));
        }
    }

    TrafficReporter(LeaderTraffic traffic, ProducePipelining pipelining, Duration maxLag) {
        this.traffic = traffic;
        this.pipelining = pipelining;
        this.maxLag = maxLag;
    }

    /** Applies the broker's properties. An invalid value may be a mistyped exclusion, so it makes all topics direct. */
    void configure(Map<String, ?> properties) {
        RoutingConfig.Builder display = RoutingConfig.newBuilder()
                .setInclude(Objects.toString(properties.get(TopicRules.INCLUDE), ""))
                .setExclude(Objects.toString(properties.get(TopicRules.EXCLUDE), ""));
        try {
            config = new Config(new TopicRules(properties), RelayConfig.isAutoRoutingEnabled(properties),
                    display.build());
        } catch (ConfigException e) {
            config = new Config(null, false, display.setError(e.getMessage()).build());
            LOG.error("Invalid routing configuration; all topics that this broker leads are direct: {}",
                    e.getMessage());
        }
    }

    RoutingConfig routingConfig() {
        return config.display;
    }

    /** Returns the traffic since the previous call if it is needed, and otherwise stops measuring. For one thread. */
    Optional<TrafficReport> sample(boolean isNeeded, Duration relayLatency) {
        long now = System.nanoTime();
        Duration elapsed = Duration.ofNanos(now - reportedAt);
        reportedAt = now;
        if (!isNeeded) {
            traffic.stop();
            pipelining.stopMeasuring();
            return Optional.empty();
        }
        Config current = config;
        return Optional.of(TrafficReport.newBuilder().setIntervalMillis((int) elapsed.toMillis())
                .setAutoRouting(current.auto).addAllTopics(traffic.sample(current::resolve, maxLag))
                .addAllProducers(pipelining.sampleProducers(relayLatency)).build());
    }
}
