// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent;

import io.walbridge.agent.broker.BrokerLifecycle;
import io.walbridge.agent.config.ConfigAdvice;
import io.walbridge.agent.durable.AckEvents;
import io.walbridge.agent.hook.HookMismatchException;
import io.walbridge.agent.hook.KafkaVersion;
import org.apache.kafka.common.config.AbstractConfig;
import org.apache.kafka.common.metrics.Metrics;
import org.slf4j.LoggerFactory;

import java.lang.instrument.Instrumentation;
import java.time.Duration;
import java.util.Arrays;
import java.util.Optional;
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
    private static final Duration START_WAIT = Duration.ofSeconds(1);

    private final KafkaTransformer.Selection woven;
    private final AtomicBoolean hasFailed = new AtomicBoolean();
    private volatile CompletableFuture<Optional<AgentRuntime>> started;

    private AgentLifecycle(KafkaTransformer.Selection woven) {
        this.woven = woven;
    }

    /** @param command the broker's command line */
    static void install(Instrumentation jvm, String command) {
        KafkaTransformer.Selection selection = selectHooks(command, KafkaVersion.get());
        ConfigAdvice.setKeys(() -> AgentKeys.ALL);
        jvm.addTransformer(new KafkaTransformer(new AgentLifecycle(selection), selection));
    }

    /** Returns the hooks of the features that this node can enable without a restart. */
    static KafkaTransformer.Selection selectHooks(String command, String kafkaVersion) {
        boolean isAllowed = KafkaVersion.isTested(kafkaVersion)
                || Agent.mayBeEnabled(command, KafkaVersion.ALLOW_UNTESTED, KafkaVersion.ALLOW_UNTESTED);
        return new KafkaTransformer.Selection(isAllowed && !Agent.isOnlyController(command),
                isAllowed && Agent.mayHaveDurableAcks(command));
    }

    /** Enables durable acks, if they are configured, and starts the other features asynchronously. */
    @Override
    public void created(Object replicaManager, Object[] arguments) {
        AbstractConfig config = find(arguments, AbstractConfig.class);
        if (config != null && Feature.hasDurableAcks(config.originals())) {
            enableDurableAcks(replicaManager, config);
        }
        if (hasFailed.get()) {
            return;
        }
        CompletableFuture<Optional<AgentRuntime>> starting = new CompletableFuture<>();
        started = starting;
        Thread thread = new Thread(() -> starting.complete(start(replicaManager, arguments)), "walbridge-start");
        thread.setDaemon(true);
        thread.start();
    }

    /** Enables durable acks or halts the broker. Kept outside {@link AckEvents}, which may fail to link. */
    private void enableDurableAcks(Object replicaManager, AbstractConfig config) {
        String reason;
        try {
            reason = Feature.DURABLE_ACKS.unsupportedReason(replicaManager.getClass().getClassLoader(), woven, config)
                    .orElse(null);
            if (reason == null) {
                AckEvents.enable(replicaManager);
                return;
            }
        } catch (HookMismatchException | RuntimeException | Error e) {
            reason = "the agent failed with " + e;
        }
        // Without the hooks appends cannot be rejected, and would reuse acknowledged offsets.
        try {
            LoggerFactory.getLogger(AgentLifecycle.class).error("Durable acks are not supported; halting the broker. Use "
                    + "a Kafka version that supports them, or set {}=false. Cause: {}", AckEvents.ENABLE, reason);
        } finally {
            Runtime.getRuntime().halt(1);
        }
    }

    private static <T> T find(Object[] arguments, Class<T> type) {
        return Arrays.stream(arguments).filter(type::isInstance).map(type::cast).findFirst().orElse(null);
    }

    private Optional<AgentRuntime> start(Object replicaManager, Object[] arguments) {
        try {
            return AgentRuntime.start(replicaManager, woven, find(arguments, AbstractConfig.class), find(arguments, Metrics.class));
        } catch (Throwable e) {
            LoggerFactory.getLogger(AgentLifecycle.class).error("Walbridge is disabled: the agent failed to start", e);
            return Optional.empty();
        }
    }

    @Override
    public void shutdownRequested() {
        if (started != null) {
            started.getNow(Optional.empty()).ifPresent(AgentRuntime::flush);
        }
    }

    /** Flushes the upload, within the time limit of {@link UploadController#close}. */
    @Override
    public void shuttingDown() {
        if (started == null) {
            return;
        }
        CompletableFuture<Optional<AgentRuntime>> starting = started;
        started = null;
        try {
            close(starting.get(START_WAIT.toMillis(), TimeUnit.MILLISECONDS));
        } catch (InterruptedException e) {
            Thread.currentThread().interrupt();
        } catch (ExecutionException | TimeoutException e) {
            LoggerFactory.getLogger(AgentLifecycle.class)
                    .warn("Walbridge was still starting when the broker shut down", e);
            starting.thenAccept(AgentLifecycle::close);
        }
    }

    private static void close(Optional<AgentRuntime> runtime) {
        try {
            if (runtime.isPresent()) {
                runtime.get().close();
            }
        } catch (InterruptedException e) {
            Thread.currentThread().interrupt();
        }
    }

    /** Called if a class that all features need cannot be instrumented. Loading further agent classes may fail too. */
    void failed(Throwable reason) {
        if (hasFailed.compareAndSet(false, true)) {
            Agent.reportDisabled(reason);
        }
    }
}
