// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.sync;

import io.walbridge.agent.backup.BackupConfig;
import io.walbridge.agent.broker.KafkaTopics;
import io.walbridge.agent.broker.TopicPatterns;
import io.walbridge.agent.broker.TopicRules;
import io.walbridge.agent.worker.LogThrottle;
import org.apache.kafka.common.config.ConfigException;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

import java.time.Duration;
import java.util.Collections;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.function.BiFunction;
import java.util.function.Supplier;

/**
 * The topics that walbridge.backup.sync.topics selects. Thread-safe.
 *
 * <p>A dynamic value comes from the metadata image, because Kafka elects the leaders of a metadata change before it applies the
 * configuration of the same change. A restarted RF=1 leader would otherwise commit its whole log before it knew the selection.
 */
final class SyncTopics {
    /** The name of the resource that has the defaults of all brokers. */
    private static final String ALL_BROKERS = "";

    private static final Logger LOG = LoggerFactory.getLogger(SyncTopics.class);

    private final LogThrottle throttle = new LogThrottle(Duration.ofMinutes(1));
    private final String brokerId;
    private final Supplier<Object> image;
    private final BiFunction<Object, String, String> dynamicValue;
    /** The value in the configuration that Kafka has applied. It counts if the metadata is unreadable, or has no valid value. */
    private volatile TopicPatterns configured = new TopicPatterns(List.of());
    private volatile Selection selection = new Selection(null, Optional.empty(), Optional.empty(), configured);

    /** The dynamic value in one image, its patterns if it is valid, and the patterns that apply. */
    private record Selection(Object image, Optional<String> stored, Optional<TopicPatterns> dynamic, TopicPatterns patterns) {}

    /**
     * @param image returns Kafka's ConfigurationsImage, which is replaced with each change
     * @param dynamicValue returns the property's value in such an image for the broker resource with a name, or null
     */
    SyncTopics(int brokerId, Supplier<Object> image, BiFunction<Object, String, String> dynamicValue) {
        this.brokerId = Integer.toString(brokerId);
        this.image = image;
        this.dynamicValue = dynamicValue;
    }

    /** Applies the broker's properties. It ignores an invalid value, which the backup logs. */
    synchronized void configure(Map<String, ?> properties) {
        configured = parse(properties.get(BackupConfig.SYNC_TOPICS)).orElse(configured);
        update();
    }

    boolean isEmpty() {
        return patterns().isEmpty();
    }

    /** Whether a topic is selected. Kafka's own topics never are. */
    boolean contains(String topic) {
        TopicPatterns patterns = patterns();
        return !KafkaTopics.contains(topic) && patterns.matches(topic);
    }

    /**
     * Returns the same object until the selection may have changed. An OutOfMemoryError is no reason to use the applied value, which may
     * still lack a topic. It reaches the caller.
     */
    TopicPatterns patterns() {
        try {
            Selection known = selection;
            return known.image() == image.get() ? known.patterns() : update();
        } catch (RuntimeException | LinkageError e) {
            if (throttle.allows(this)) {
                LOG.warn("Cannot read {} from the metadata; using the value that Kafka has applied", BackupConfig.SYNC_TOPICS, e);
            }
            return configured;
        }
    }

    /** An unchanged value keeps its patterns, so that no append evaluates them again after a change of another configuration. */
    private synchronized TopicPatterns update() {
        Object latest = image.get();
        Optional<String> stored = Optional.ofNullable(dynamicValue.apply(latest, brokerId))
                .or(() -> Optional.ofNullable(dynamicValue.apply(latest, ALL_BROKERS)));
        // A value that refers to a config provider is no valid list of patterns until Kafka has resolved it.
        Optional<TopicPatterns> dynamic = stored.equals(selection.stored()) ? selection.dynamic() : stored.flatMap(SyncTopics::parse);
        selection = new Selection(latest, stored, dynamic, dynamic.orElse(configured));
        return selection.patterns();
    }

    private static Optional<TopicPatterns> parse(Object value) {
        try {
            Map<String, Object> property = Collections.singletonMap(BackupConfig.SYNC_TOPICS, value);
            return Optional.of(new TopicPatterns(TopicRules.patterns(property, BackupConfig.SYNC_TOPICS)));
        } catch (ConfigException e) {
            return Optional.empty();
        }
    }
}
