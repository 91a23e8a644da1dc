// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.broker;


import java.util.List;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.atomic.AtomicLong;
import java.util.concurrent.atomic.AtomicReference;
import java.util.stream.Stream;

/** Entry points for the lifecycle and append advice. Public because the advice is inlined into Kafka's classes. */
public final class BrokerEvents {
    private static final AtomicLong DELTAS_APPLIED = new AtomicLong();
    private static final AtomicReference<Runnable> DELTA_LISTENER = new AtomicReference<>();
    /** Keyed by kafka.cluster.Partition, whose equals compares topic and partition number. */
    private static final Map<Object, List<Runnable>> APPEND_LISTENERS = new ConcurrentHashMap<>();

    private static volatile BrokerLifecycle lifecycle;
    private static boolean shutdownRequested;

    private BrokerEvents() {}

    /** Called after the ReplicaManager's constructor, with its arguments. */
    public static synchronized void created(Object replicaManager, Object[] arguments) {
        lifecycle.created(replicaManager, arguments);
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

    /** Must be called before the broker's classes are instrumented. */
    public static void setLifecycle(BrokerLifecycle listener) {
        lifecycle = listener;
    }

    public static void onDelta(Runnable listener) {
        DELTA_LISTENER.set(listener);
    }

    public static void removeOnDelta(Runnable listener) {
        DELTA_LISTENER.compareAndSet(listener, null);
    }

    public static void onAppend(Object partition, Runnable listener) {
        APPEND_LISTENERS.merge(partition, List.of(listener),
                (old, added) -> Stream.concat(old.stream(), added.stream()).toList());
    }

    public static void removeOnAppend(Object partition, Runnable listener) {
        APPEND_LISTENERS.computeIfPresent(partition, (key, old) -> {
            List<Runnable> rest = old.stream().filter(other -> other != listener).toList();
            return rest.isEmpty() ? null : rest;
        });
    }

    public static long deltasApplied() {
        return DELTAS_APPLIED.get();
    }
}
