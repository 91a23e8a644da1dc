// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.kafka;

import org.apache.kafka.common.config.AbstractConfig;
import org.slf4j.LoggerFactory;

import java.util.Arrays;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.atomic.AtomicLong;
import java.util.concurrent.atomic.AtomicReference;
import java.util.stream.Stream;

/** Entry points for the lifecycle and append advice. Public because the advice is inlined into Kafka's classes. */
public final class BrokerEvents {
    /** The reason reported for all unsupported features when the broker runs in ZooKeeper mode. */
    public static final String ZOOKEEPER = "the broker runs in ZooKeeper mode; migrate the cluster to KRaft";

    private static final AtomicLong DELTAS_APPLIED = new AtomicLong();
    private static final AtomicReference<Runnable> DELTA_LISTENER = new AtomicReference<>();
    /** Keyed by kafka.cluster.Partition, whose equals compares topic and partition number. */
    private static final Map<Object, List<Runnable>> APPEND_LISTENERS = new ConcurrentHashMap<>();

    private static volatile BrokerLifecycle lifecycle;
    private static volatile boolean disabled;
    private static boolean shutdownRequested;

    private BrokerEvents() {}

    /** Called after the ReplicaManager's constructor, with its arguments. */
    public static synchronized void created(Object replicaManager, Object[] arguments) {
        if (hasDurableAcks(properties(arguments))) {
            enableDurableAcks(replicaManager, arguments);
        }
        if (!disabled) {
            lifecycle.created(replicaManager, arguments);
        }
    }

    /** Enables durable acks or halts the broker. Kept outside {@link AckEvents}, which may fail to link. */
    private static void enableDurableAcks(Object replicaManager, Object[] arguments) {
        String reason = ZOOKEEPER;
        try {
            if (!usesZooKeeper(arguments)) {
                Optional<String> unsupported = AckEvents.enable(replicaManager, properties(arguments));
                if (unsupported.isEmpty()) {
                    return;
                }
                reason = unsupported.get();
            }
        } catch (HookMismatchException e) {
            reason = e.describe();
        } catch (RuntimeException | Error e) {
            reason = "the agent failed with " + e;
        }
        // Without the hooks appends cannot be rejected, and would reuse acknowledged offsets.
        try {
            LoggerFactory.getLogger(BrokerEvents.class).error("Durable acks are not supported; halting the broker. Use "
                    + "a Kafka version that supports them, or set {}=false. Cause: {}", AckEvents.ENABLE, reason);
        } finally {
            Runtime.getRuntime().halt(1);
        }
    }

    /** Whether the ReplicaManager's constructor arguments are those of a Kafka 3 broker in ZooKeeper mode. */
    public static boolean usesZooKeeper(Object[] arguments) {
        return Arrays.stream(arguments).filter(AbstractConfig.class::isInstance).anyMatch(config ->
                ((AbstractConfig) config).values().get("process.roles") instanceof List<?> roles && roles.isEmpty());
    }

    /** Returns the broker's properties from the ReplicaManager's constructor arguments. */
    public static Map<String, ?> properties(Object[] arguments) {
        Map<String, Object> properties = new HashMap<>();
        Arrays.stream(arguments).filter(AbstractConfig.class::isInstance)
                .forEach(config -> properties.putAll(((AbstractConfig) config).originals()));
        return properties;
    }

    /** An invalid value or a wrong prefix counts as true, so that a mistake does not silently disable durable acks. */
    static boolean hasDurableAcks(Map<String, ?> properties) {
        return properties.entrySet().stream()
                .filter(entry -> entry.getKey().endsWith("durable.acks.enable")).map(entry -> entry.getValue())
                .anyMatch(value -> value != null && !value.toString().trim().equalsIgnoreCase("false"));
    }

    /** Called on the metadata thread after a metadata delta is applied. Must not block. */
    public static void deltaApplied() {
        DELTAS_APPLIED.incrementAndGet();
        Runnable listener = DELTA_LISTENER.get();
        if (listener != null) {
            listener.run();
        }
    }

    /** Called on a request handler thread after a leader append. Must not block. */
    public static void appended(Object partition) {
        APPEND_LISTENERS.getOrDefault(partition, List.of()).forEach(Runnable::run);
    }

    /** Called before a controlled shutdown gives up leadership. Idempotent: shutdown overloads call each other. */
    public static synchronized void shutdownRequested() {
        if (!shutdownRequested) {
            shutdownRequested = true;
            lifecycle.shutdownRequested();
        }
    }

    /** Called before the ReplicaManager shuts down. */
    public static synchronized void shuttingDown() {
        lifecycle.shuttingDown();
    }

    /** Sets the listener. The call also loads this class early, because the advice would suppress a load failure. */
    static void setLifecycle(BrokerLifecycle listener) {
        lifecycle = listener;
    }

    /** Stops the agent asynchronously after a class could not be instrumented. */
    static void disable(BrokerLifecycle listener) {
        lifecycle = listener;
        disabled = true;
        Thread thread = new Thread(BrokerEvents::shuttingDown, "walbridge-stop");
        thread.setDaemon(true);
        thread.start();
    }

    static void onDelta(Runnable listener) {
        DELTA_LISTENER.set(listener);
    }

    static void removeOnDelta(Runnable listener) {
        DELTA_LISTENER.compareAndSet(listener, null);
    }

    static void onAppend(Object partition, Runnable listener) {
        APPEND_LISTENERS.merge(partition, List.of(listener),
                (old, added) -> Stream.concat(old.stream(), added.stream()).toList());
    }

    static void removeOnAppend(Object partition, Runnable listener) {
        APPEND_LISTENERS.computeIfPresent(partition, (key, old) -> {
            List<Runnable> rest = old.stream().filter(other -> other != listener).toList();
            return rest.isEmpty() ? null : rest;
        });
    }

    static long deltasApplied() {
        return DELTAS_APPLIED.get();
    }
}
