// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent;

import io.walbridge.agent.accounting.Accounting;
import io.walbridge.agent.accounting.AccountingHooks;
import io.walbridge.agent.backup.UploadController;
import io.walbridge.agent.broker.AuthorizedRequests;
import io.walbridge.agent.broker.BrokerHooks;
import io.walbridge.agent.broker.BrokerProperties;
import io.walbridge.agent.broker.LogHooks;
import io.walbridge.agent.broker.PartitionHooks;
import io.walbridge.agent.broker.Requests;
import io.walbridge.agent.check.Verdict;
import io.walbridge.agent.check.Verdict.Status;
import io.walbridge.agent.groups.GroupHooks;
import io.walbridge.agent.groups.KafkaGroupCoordinator;
import io.walbridge.agent.hook.HookMismatchException;
import io.walbridge.agent.hook.HookResolver;
import io.walbridge.agent.hook.KafkaVersion;
import io.walbridge.agent.hook.Linkage;
import io.walbridge.agent.pipelining.PipelineHooks;
import io.walbridge.agent.pipelining.ProducePipelining;
import io.walbridge.agent.pipelining.RetryHooks;
import io.walbridge.agent.query.QueryHooks;
import io.walbridge.agent.relay.Relay;
import io.walbridge.agent.relay.hooks.RelayHooks;
import io.walbridge.agent.selector.Selector;
import io.walbridge.agent.selector.SelectorHooks;
import io.walbridge.agent.sync.KafkaWatermarkCap;
import io.walbridge.agent.sync.SyncHooks;
import org.apache.kafka.common.config.AbstractConfig;
import org.apache.kafka.server.log.remote.storage.RemoteStorageManager;
import org.apache.kafka.server.log.remote.storage.RemoteWalStorageManager;

import java.security.CodeSource;
import java.util.EnumMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Set;

/**
 * Decides which features may run on one Kafka. The agent uses it when the broker starts, and the check command uses it without a
 * broker. It is not thread-safe.
 */
final class FeatureSupport {
    private final ClassLoader kafkaLoader;
    private final String kafkaVersion;
    private final Set<Feature> wovenFeatures;
    private final Map<String, ?> properties;
    private final boolean isZooKeeperMode;
    private final Linkage linkage;

    /** Code that throws if Kafka lacks a hook. */
    interface HookCheck {
        void run() throws HookMismatchException;
    }

    /**
     * Decides for a broker in KRaft mode.
     *
     * @param wovenFeatures the features whose advice is applied to the classes of kafkaLoader
     * @param properties the broker's properties
     */
    FeatureSupport(ClassLoader kafkaLoader, String kafkaVersion, Set<Feature> wovenFeatures, Map<String, ?> properties) {
        this(kafkaLoader, kafkaVersion, wovenFeatures, properties, /* isZooKeeperMode= */ false);
    }

    private FeatureSupport(ClassLoader kafkaLoader, String kafkaVersion, Set<Feature> wovenFeatures, Map<String, ?> properties,
            boolean isZooKeeperMode) {
        this.kafkaLoader = kafkaLoader;
        this.kafkaVersion = kafkaVersion;
        this.wovenFeatures = wovenFeatures;
        this.properties = properties;
        this.isZooKeeperMode = isZooKeeperMode;
        linkage = new Linkage(kafkaLoader);
    }

    /** Decides for the broker of this JVM, given its ReplicaManager and its KafkaConfig. */
    static FeatureSupport ofBroker(Object replicaManager, AbstractConfig config, Set<Feature> wovenFeatures) {
        boolean isZooKeeperMode = config.values().get("process.roles") instanceof List<?> roles && roles.isEmpty();
        ClassLoader kafkaLoader = replicaManager.getClass().getClassLoader();
        return new FeatureSupport(kafkaLoader, KafkaVersion.get(), wovenFeatures, BrokerProperties.of(config), isZooKeeperMode);
    }

    /** Returns the features that must not run, with the reasons. */
    Map<Feature, String> unsupportedFeatures() {
        Map<Feature, String> reasons = new EnumMap<>(Feature.class);
        for (Feature feature : Feature.values()) {
            Verdict verdict = check(feature);
            if (!verdict.isSupported()) {
                reasons.put(feature, verdict.reason());
            }
        }
        return reasons;
    }

    /** Decides about one feature. A mismatch takes precedence over an untested version, because no setting can override it. */
    Verdict check(Feature feature) {
        if (isZooKeeperMode) {
            return new Verdict(Status.MISCONFIGURED, "the broker runs in ZooKeeper mode; migrate the cluster to KRaft");
        }
        Verdict hooks = tryHooks(() -> checkHooks(feature));
        if (!hooks.isSupported()) {
            return hooks;
        }
        if (hasKafkaOwnKipClasses()) {
            return new Verdict(Status.MISMATCH, "Kafka " + kafkaVersion + " ships its own KIP-1176 classes");
        }
        if (!feature.runsOnUntestedKafka() && !KafkaVersion.isTested(kafkaVersion) && !KafkaVersion.allowsUntested(properties)) {
            return new Verdict(Status.UNTESTED, describeUntestedVersion());
        }
        // The agent selects the advice before Kafka parses its configuration, and may have read other values.
        if (!wovenFeatures.contains(feature)) {
            return new Verdict(Status.MISCONFIGURED, "the properties file did not allow this feature when the JVM started, so its "
                    + "hooks are not installed; restart the broker");
        }
        return Verdict.SUPPORTED;
    }

    /** Runs a check, and converts its exception to a verdict. */
    static Verdict tryHooks(HookCheck check) {
        try {
            check.run();
            return Verdict.SUPPORTED;
        } catch (HookMismatchException e) {
            return new Verdict(Status.MISMATCH, e.describe());
        } catch (RuntimeException | LinkageError e) {
            return new Verdict(Status.MISMATCH, "the agent failed with " + e);
        }
    }

    private void checkHooks(Feature feature) throws HookMismatchException {
        if (feature == Feature.SYNC_BACKUP || feature == Feature.GROUP_BACKUP) {
            checkHooks(Feature.BACKUP); // The high watermark waits for the backup's upload, and the backup runs the scans of the groups.
        }
        resolveHooks(feature);
        if (!KafkaVersion.isTested(kafkaVersion)) { // LinkageTest covers the tested versions, which saves their startup time.
            linkage.check(mainClassOf(feature), packagesOfOtherFeatures(feature));
        }
    }

    /** Resolves the hooks that a feature uses. That loads their classes, which also instruments them. */
    private List<HookResolver> resolveHooks(Feature feature) throws HookMismatchException {
        ClassLoader loader = kafkaLoader;
        return switch (feature) {
            case ACCOUNTING -> List.of(new BrokerHooks(loader), new QueryHooks(loader), new AccountingHooks(loader));
            case SELECTOR -> List.of(new PartitionHooks(loader), new Requests(loader), new SelectorHooks(loader));
            case RELAY -> List.of(new LogHooks(loader), new AuthorizedRequests(loader), new RelayHooks(loader));
            case PRODUCE_PIPELINING ->
                    List.of(new BrokerHooks(loader), new Requests(loader), new PipelineHooks(loader), new RetryHooks(loader));
            case BACKUP -> List.of(new LogHooks(loader));
            case SYNC_BACKUP -> List.of(new LogHooks(loader), new SyncHooks(loader));
            case GROUP_BACKUP -> List.of(new GroupHooks(loader));
        };
    }

    /** Returns the class from which all of a feature's code is reachable. */
    private static Class<?> mainClassOf(Feature feature) {
        return switch (feature) {
            case ACCOUNTING -> Accounting.class;
            case SELECTOR -> Selector.class;
            case RELAY -> Relay.class;
            case PRODUCE_PIPELINING -> ProducePipelining.class;
            case BACKUP -> UploadController.class;
            case SYNC_BACKUP -> KafkaWatermarkCap.class;
            case GROUP_BACKUP -> KafkaGroupCoordinator.class;
        };
    }

    private static Set<String> packagesOfOtherFeatures(Feature feature) {
        Set<String> packages = new HashSet<>();
        for (Feature other : Feature.values()) {
            if (other != feature) {
                packages.add(mainClassOf(other).getPackageName());
            }
        }
        return packages;
    }

    /** Whether Kafka has its own KIP-1176 classes. They would precede the agent's on the class path, and may be incompatible. */
    private static boolean hasKafkaOwnKipClasses() {
        CodeSource kipJar = RemoteWalStorageManager.class.getProtectionDomain().getCodeSource();
        CodeSource kafkaJar = RemoteStorageManager.class.getProtectionDomain().getCodeSource();
        return kipJar != null && kafkaJar != null && Objects.equals(kipJar.getLocation(), kafkaJar.getLocation());
    }

    private String describeUntestedVersion() {
        String setting = KafkaVersion.ALLOW_UNTESTED + "=true";
        Object currentValue = properties.get(KafkaVersion.ALLOW_UNTESTED);
        if (currentValue != null) {
            setting += " instead of " + currentValue;
        }
        return "Kafka " + kafkaVersion + " is untested; the tested versions are " + String.join(", ", KafkaVersion.TESTED)
                + ". Upgrade Walbridge, or set " + setting + " in server.properties and restart the broker";
    }
}
