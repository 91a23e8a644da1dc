// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent;

import io.walbridge.agent.accounting.AccountingHooks;
import io.walbridge.agent.broker.AuthorizedRequests;
import io.walbridge.agent.broker.BrokerHooks;
import io.walbridge.agent.broker.LogHooks;
import io.walbridge.agent.broker.PartitionHooks;
import io.walbridge.agent.broker.Requests;
import io.walbridge.agent.durable.AckHooks;
import io.walbridge.agent.hook.HookMismatchException;
import io.walbridge.agent.hook.HookResolver;
import io.walbridge.agent.hook.KafkaVersion;
import io.walbridge.agent.pipelining.PipelineHooks;
import io.walbridge.agent.relay.hooks.RelayHooks;
import io.walbridge.agent.selector.SelectorHooks;
import org.apache.kafka.common.config.AbstractConfig;

import java.util.EnumMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;

/** The features that depend on Kafka's internals. Each has its own hooks, and all need the {@link BrokerHooks}. */
enum Feature {
    ACCOUNTING("traffic accounting"),
    SELECTOR("replica selector"),
    RELAY("relay"),
    PRODUCE_PIPELINING("produce pipelining"),
    BACKUP("backup"),
    DURABLE_ACKS("durable acks");

    private final String title;

    Feature(String title) {
        this.title = title;
    }

    /** Returns the features that must not run on the Kafka of this class loader, with the reasons. */
    static Map<Feature, String> unsupported(ClassLoader loader, KafkaTransformer.Selection woven, AbstractConfig config) {
        Map<Feature, String> reasons = new EnumMap<>(Feature.class);
        for (Feature feature : values()) {
            feature.unsupportedReason(loader, woven, config).ifPresent(reason -> reasons.put(feature, reason));
        }
        return reasons;
    }

    /** Returns why this feature must not run, or empty if it may. */
    Optional<String> unsupportedReason(ClassLoader loader, KafkaTransformer.Selection woven, AbstractConfig config) {
        if (config.values().get("process.roles") instanceof List<?> roles && roles.isEmpty()) {
            return Optional.of("the broker runs in ZooKeeper mode; migrate the cluster to KRaft");
        }
        Optional<String> refusal = refusal(KafkaVersion.get(), woven, config.originals());
        try {
            if (refusal.isEmpty()) {
                resolve(loader);
            }
            return refusal;
        } catch (HookMismatchException e) {
            return Optional.of(e.describe());
        } catch (LinkageError e) {
            return Optional.of("the agent failed with " + e);
        }
    }

    /**
     * Returns why this feature must not run even if its hooks match. The backup only observes the broker, so it is
     * never refused.
     */
    Optional<String> refusal(String version, KafkaTransformer.Selection woven, Map<String, ?> properties) {
        if (this == BACKUP) {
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
        boolean lacksHooks = this == DURABLE_ACKS ? !woven.durableAcks() && hasDurableAcks(properties) : !woven.dynamic();
        return lacksHooks ? Optional.of("the properties file did not allow this feature when the JVM started, so its "
                + "hooks are not installed; restart the broker") : Optional.empty();
    }

    /** An invalid value or a wrong prefix counts as true, so that a mistake does not silently disable durable acks. */
    static boolean hasDurableAcks(Map<String, ?> properties) {
        return properties.entrySet().stream()
                .filter(entry -> entry.getKey().endsWith("durable.acks.enable")).map(entry -> entry.getValue())
                .anyMatch(value -> value != null && !value.toString().trim().equalsIgnoreCase("false"));
    }

    /** Resolves the hooks of this feature and of those that it builds on. That loads, and so instruments, their classes. */
    private List<HookResolver> resolve(ClassLoader loader) throws HookMismatchException {
        return switch (this) {
            case ACCOUNTING -> List.of(new BrokerHooks(loader), new AuthorizedRequests(loader), new AccountingHooks(loader));
            case SELECTOR -> List.of(new PartitionHooks(loader), new Requests(loader), new SelectorHooks(loader));
            case RELAY -> List.of(new LogHooks(loader), new AuthorizedRequests(loader), new RelayHooks(loader));
            case PRODUCE_PIPELINING -> {
                RELAY.resolve(loader);
                yield List.of(new Requests(loader), new PipelineHooks(loader));
            }
            case BACKUP -> List.of(new LogHooks(loader));
            case DURABLE_ACKS -> List.of(new LogHooks(loader), new AckHooks(loader));
        };
    }

    /** Returns the name in the status and the documentation. */
    @Override
    public String toString() {
        return title;
    }
}
