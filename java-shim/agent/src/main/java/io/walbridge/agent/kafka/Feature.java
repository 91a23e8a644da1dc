// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.kafka;

import java.util.EnumMap;
import java.util.Map;
import java.util.Optional;

/** The features that depend on {@link KafkaHooks}. Fetch from follower needs only Kafka's public plugin API. */
public enum Feature {
    RELAY("relay"),
    PRODUCE_PIPELINING("produce pipelining"),
    WAL_UPLOAD("WAL upload"),
    DURABLE_ACKS("durable acks");

    private final String title;

    Feature(String title) {
        this.title = title;
    }

    /**
     * Returns the features that must not run on the Kafka of this class loader, with the reasons.
     *
     * @param properties the broker's configuration at startup
     */
    public static Map<Feature, String> unsupported(ClassLoader loader, Map<String, ?> properties) {
        KafkaHooks hooks;
        try {
            hooks = new KafkaHooks(loader);
        } catch (HookMismatchException e) {
            return all(e.describe());
        }
        Map<Feature, String> reasons = new EnumMap<>(Feature.class);
        for (Feature feature : values()) {
            feature.unsupportedReason(hooks, loader, properties).ifPresent(reason -> reasons.put(feature, reason));
        }
        return reasons;
    }

    /** Returns why this feature must not run, or empty if it may. */
    Optional<String> unsupportedReason(KafkaHooks hooks, ClassLoader loader, Map<String, ?> properties) {
        Optional<String> refusal = refusal(KafkaVersion.get(), KafkaTransformer.selection(), properties);
        if (refusal.isPresent()) {
            return refusal;
        }
        try {
            check(hooks, loader);
            return Optional.empty();
        } catch (HookMismatchException e) {
            return Optional.of(e.describe());
        } catch (LinkageError e) {
            return Optional.of("the agent failed with " + e);
        }
    }

    /**
     * Returns why this feature must not run even if its hooks match. The WAL upload only observes the broker, so it is
     * never refused.
     */
    Optional<String> refusal(String version, KafkaTransformer.Selection woven, Map<String, ?> properties) {
        if (this == WAL_UPLOAD) {
            return Optional.empty();
        }
        Object override = properties.get(KafkaVersion.ALLOW_UNTESTED);
        if (!KafkaVersion.isTested(version) && !KafkaVersion.allowsUntested(properties)) {
            return Optional.of("Kafka " + version + " is untested; the tested versions are "
                    + String.join(", ", KafkaVersion.TESTED) + ". Upgrade Walbridge, or set "
                    + KafkaVersion.ALLOW_UNTESTED + "=true" + (override == null ? "" : " instead of " + override)
                    + " in server.properties and restart the broker");
        }
        // The agent selects the hooks before Kafka parses its configuration, and may have read other values.
        boolean lacksHooks = this == DURABLE_ACKS
                ? !woven.durableAcks() && BrokerEvents.hasDurableAcks(properties) : !woven.relay();
        return lacksHooks ? Optional.of("the properties file did not allow this feature when the JVM started, so its "
                + "hooks are not installed; restart the broker") : Optional.empty();
    }

    /** Returns all features with the same reason. */
    public static Map<Feature, String> all(String reason) {
        Map<Feature, String> reasons = new EnumMap<>(Feature.class);
        for (Feature feature : values()) {
            reasons.put(feature, reason);
        }
        return reasons;
    }

    /**
     * Resolves the hooks of this feature and of those that it builds on. That loads, and so instruments, their classes.
     *
     * @throws HookMismatchException naming the first hook that is not as expected
     */
    private void check(KafkaHooks hooks, ClassLoader loader) throws HookMismatchException {
        boolean broken = switch (this) {
            case RELAY -> {
                hooks.relayOnly.check();
                new KafkaHooks.ForRelay(loader);
                yield FetcherEvents.isBroken();
            }
            case PRODUCE_PIPELINING -> {
                RELAY.check(hooks, loader);
                new KafkaHooks.ForPipelining(loader);
                yield PipelineEvents.isBroken();
            }
            case WAL_UPLOAD -> {
                hooks.uploadOnly.check();
                yield false;
            }
            case DURABLE_ACKS -> {
                WAL_UPLOAD.check(hooks, loader);
                hooks.acksOnly.check();
                new KafkaHooks.ForAcks(loader);
                yield AckEvents.isBroken();
            }
        };
        if (broken) {
            throw new HookMismatchException("for " + title,
                    new IllegalStateException("cannot instrument a class; the broker's log names it"));
        }
    }

    /** Returns the name in the status and the documentation. */
    @Override
    public String toString() {
        return title;
    }
}
