// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.kafka;

import java.util.EnumMap;
import java.util.Map;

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

    /** Returns the features whose hooks do not match the Kafka of this class loader, with the reasons. */
    public static Map<Feature, String> unsupported(ClassLoader loader) {
        KafkaHooks hooks;
        try {
            hooks = new KafkaHooks(loader);
        } catch (HookMismatchException e) {
            return all(e.describe());
        }
        Map<Feature, String> reasons = new EnumMap<>(Feature.class);
        for (Feature feature : values()) {
            try {
                feature.check(hooks, loader);
            } catch (HookMismatchException e) {
                reasons.put(feature, e.describe());
            } catch (LinkageError e) {
                reasons.put(feature, "the agent failed with " + e);
            }
        }
        return reasons;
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
    void check(KafkaHooks hooks, ClassLoader loader) throws HookMismatchException {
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
