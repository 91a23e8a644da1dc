// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent;

import io.walbridge.agent.broker.BrokerHooks;
import io.walbridge.agent.broker.BrokerLifecycle;
import io.walbridge.agent.broker.BrokerProperties;
import io.walbridge.agent.broker.DynamicConfig;
import io.walbridge.agent.config.ConfigAdvice;
import io.walbridge.agent.hook.HookMismatchException;
import io.walbridge.agent.hook.KafkaVersion;
import io.walbridge.agent.pipelining.PipelineEvents;
import io.walbridge.agent.sync.SyncEvents;
import org.apache.kafka.common.config.AbstractConfig;
import org.slf4j.LoggerFactory;

import java.lang.instrument.Instrumentation;
import java.time.Duration;
import java.util.EnumSet;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import java.util.concurrent.atomic.AtomicBoolean;

/**
 * Starts and stops the {@link AgentRuntime} with the broker. It is created in premain, so it must not load Kafka's
 * classes or the logger before the broker starts.
 */
final class AgentLifecycle implements BrokerLifecycle {
    /** How long the broker's shutdown waits for an agent that is still starting. */
    private static final Duration START_TIMEOUT = Duration.ofSeconds(1);

    private final Set<Feature> wovenFeatures;
    private final AtomicBoolean hasFailed = new AtomicBoolean();
    /** Null before the broker has started and after it has shut down. Its result is empty if the agent failed to start. */
    private volatile CompletableFuture<Optional<AgentRuntime>> runtime;

    private AgentLifecycle(Set<Feature> wovenFeatures) {
        this.wovenFeatures = wovenFeatures;
    }

    /**
     * Makes the JVM instrument Kafka's classes. The simulator calls this method by its name.
     *
     * @param command the broker's command line
     */
    static void install(Instrumentation jvm, String command) {
        Set<Feature> features = selectFeatures(command, KafkaVersion.get());
        ConfigAdvice.setKeys(() -> AgentKeys.ALL, properties -> AgentKeys.checkStatic(properties));
        jvm.addTransformer(new KafkaTransformer(new AgentLifecycle(features), features));
    }

    /**
     * Returns the features whose advice to apply: those that this node can enable without a restart. Advice cannot be added
     * later, and Kafka has not parsed its configuration yet, so a setting whose value is unknown counts as enabled.
     */
    static Set<Feature> selectFeatures(String command, String kafkaVersion) {
        if (Agent.isOnlyController(command)) {
            return EnumSet.noneOf(Feature.class);
        }
        boolean mayChangeBehaviour = KafkaVersion.isTested(kafkaVersion) || Agent.mayBeEnabled(command, KafkaVersion.ALLOW_UNTESTED);
        Set<Feature> features = EnumSet.noneOf(Feature.class);
        for (Feature feature : Feature.values()) {
            if (feature.runsOnUntestedKafka() || mayChangeBehaviour) {
                features.add(feature);
            }
        }
        return features;
    }

    /** Installs what must precede the broker's first partition, and starts the features on another thread. */
    @Override
    public void created(Object replicaManager, Object[] arguments) {
        if (hasFailed.get()) {
            return;
        }
        AbstractConfig config = findArgument(arguments, AbstractConfig.class);
        // A moment later, a leader could already have committed records that are not stored.
        installEarly(Feature.SYNC_BACKUP, replicaManager, config, () -> SyncEvents.install(replicaManager, BrokerProperties.of(config)));
        // A moment later, a leader could already have rejected a retry.
        installEarly(Feature.PRODUCE_PIPELINING, replicaManager, config, () -> installRetryLookup(replicaManager));
        CompletableFuture<Optional<AgentRuntime>> starting = new CompletableFuture<>();
        runtime = starting;
        Thread thread = new Thread(() -> starting.complete(start(replicaManager, arguments)), "walbridge-start");
        thread.setDaemon(true);
        thread.start();
    }

    private static void installRetryLookup(Object replicaManager) throws HookMismatchException {
        ClassLoader loader = replicaManager.getClass().getClassLoader();
        RetryLookupSwitch.follow(new DynamicConfig(new BrokerHooks(loader), replicaManager));
        PipelineEvents.install(loader);
    }

    /** Installs a part of a feature, if that feature is supported. {@link AgentRuntime} reports it as disabled if the part is missing. */
    private void installEarly(Feature feature, Object replicaManager, AbstractConfig config, FeatureSupport.HookCheck install) {
        try {
            if (config != null && FeatureSupport.ofBroker(replicaManager, config, wovenFeatures).check(feature).isSupported()) {
                install.run();
            }
        } catch (HookMismatchException | RuntimeException | Error e) {
            LoggerFactory.getLogger(AgentLifecycle.class).error("The {} is disabled: it failed to start", feature, e);
        }
    }

    /** Returns the first argument of a type, or null. The parameters of ReplicaManager's constructor differ between versions. */
    private static <T> T findArgument(Object[] arguments, Class<T> type) {
        for (Object argument : arguments) {
            if (type.isInstance(argument)) {
                return type.cast(argument);
            }
        }
        return null;
    }

    private Optional<AgentRuntime> start(Object replicaManager, Object[] arguments) {
        try {
            AbstractConfig config = findArgument(arguments, AbstractConfig.class);
            return Optional.of(AgentRuntime.start(replicaManager, wovenFeatures, config));
        } catch (Throwable e) {
            LoggerFactory.getLogger(AgentLifecycle.class).error("Walbridge is disabled: the agent failed to start", e);
            return Optional.empty();
        }
    }

    @Override
    public void shutdownRequested() {
        if (runtime != null) {
            runtime.getNow(Optional.empty()).ifPresent(AgentRuntime::flush);
        }
    }

    /** Flushes the backup within its shutdown timeout, and stops all features. */
    @Override
    public void shuttingDown() {
        CompletableFuture<Optional<AgentRuntime>> starting = runtime;
        if (starting == null) {
            return;
        }
        runtime = null;
        try {
            close(starting.get(START_TIMEOUT.toMillis(), TimeUnit.MILLISECONDS));
        } catch (InterruptedException e) {
            Thread.currentThread().interrupt();
        } catch (ExecutionException | TimeoutException e) {
            LoggerFactory.getLogger(AgentLifecycle.class).warn("Walbridge was still starting when the broker shut down", e);
            starting.thenAccept(AgentLifecycle::close);
        }
    }

    private static void close(Optional<AgentRuntime> started) {
        try {
            if (started.isPresent()) {
                started.get().close();
            }
        } catch (InterruptedException e) {
            Thread.currentThread().interrupt();
        }
    }

    /** Called if a class that all features need cannot be instrumented. Loading further classes of the agent may fail too. */
    void failed(Throwable reason) {
        if (hasFailed.compareAndSet(false, true)) {
            Agent.reportDisabled(reason);
        }
    }
}
