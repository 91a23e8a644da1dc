// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent;

import io.walbridge.agent.kafka.BrokerKeys;
import io.walbridge.agent.kafka.BrokerLifecycle;
import io.walbridge.agent.kafka.KafkaTransformer;
import io.walbridge.agent.kafka.KafkaVersion;
import io.walbridge.agent.upload.UploadController;
import org.slf4j.LoggerFactory;

import java.lang.instrument.Instrumentation;
import java.time.Duration;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;

/**
 * Starts and stops the {@link AgentRuntime} with the broker. It is created in premain, so it must not load Kafka's
 * classes or the logger before the broker starts.
 */
final class AgentLifecycle implements BrokerLifecycle {
    private static final Duration START_WAIT = Duration.ofSeconds(1);

    private CompletableFuture<Optional<AgentRuntime>> started;

    /** @param command the broker's command line */
    static void install(Instrumentation jvm, String command) {
        jvm.addTransformer(new KafkaTransformer(new AgentLifecycle(), selectHooks(command, KafkaVersion.get())));
    }

    /** Returns the hooks of the features that this node can enable without a restart. */
    static KafkaTransformer.Selection selectHooks(String command, String kafkaVersion) {
        boolean isAllowed = KafkaVersion.isTested(kafkaVersion)
                || Agent.mayBeEnabled(command, KafkaVersion.ALLOW_UNTESTED, KafkaVersion.ALLOW_UNTESTED);
        return new KafkaTransformer.Selection(isAllowed && !Agent.isOnlyController(command),
                isAllowed && Agent.mayHaveDurableAcks(command));
    }

    @Override
    public BrokerKeys keys() {
        return AgentKeys.ALL;
    }

    /** Starts the agent asynchronously. */
    @Override
    public void created(Object replicaManager, Object[] arguments) {
        CompletableFuture<Optional<AgentRuntime>> starting = new CompletableFuture<>();
        started = starting;
        Thread thread = new Thread(() -> starting.complete(start(replicaManager, arguments)), "walbridge-start");
        thread.setDaemon(true);
        thread.start();
    }

    private static Optional<AgentRuntime> start(Object replicaManager, Object[] arguments) {
        try {
            return AgentRuntime.start(replicaManager, arguments);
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

    @Override
    public void failed(Throwable reason) {
        Agent.reportDisabled(reason);
    }

    @Override
    public void unsupported() {
        Agent.haltIfDurableAcks();
    }
}
