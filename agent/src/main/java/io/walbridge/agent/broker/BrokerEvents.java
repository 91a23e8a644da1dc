// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.broker;

import java.util.List;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.atomic.AtomicLong;
import java.util.concurrent.atomic.AtomicReference;
import java.util.stream.Stream;

/**
 * Passes the calls of {@link BrokerAdvice} on to the agent's listeners. It is public because the advice is inlined into Kafka's
 * classes. Thread-safe.
 */
public final class BrokerEvents {
    private static final AtomicLong DELTAS_APPLIED = new AtomicLong();
    private static final AtomicReference<Runnable> DELTA_LISTENER = new AtomicReference<>();
    /**
     * The listeners of each kafka.cluster.Partition, whose equals method compares the topic and the partition number. The lists
     * are immutable, so that an append reads them without a lock.
     */
    private static final Map<Object, List<Runnable>> APPEND_LISTENERS = new ConcurrentHashMap<>();

    private static volatile BrokerLifecycle lifecycle;
    /** Guarded by the class. */
    private static boolean isShutdownRequested;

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

    /** Called before a controlled shutdown gives up leadership. Only the first call counts, because Kafka's overloads call each other. */
    public static synchronized void shutdownRequested() {
        if (!isShutdownRequested) {
            isShutdownRequested = true;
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

    /** Sets the single listener that runs after each metadata delta, which is a change of topics or leaders. */
    public static void onDelta(Runnable listener) {
        DELTA_LISTENER.set(listener);
    }

    /** Removes the listener, unless another has replaced it. */
    public static void removeOnDelta(Runnable listener) {
        DELTA_LISTENER.compareAndSet(listener, null);
    }

    /** Adds a listener that runs after each append to a partition that this broker leads. */
    public static void onAppend(Object partition, Runnable listener) {
        APPEND_LISTENERS.merge(partition, List.of(listener),
                (existing, added) -> Stream.concat(existing.stream(), added.stream()).toList());
    }

    public static void removeOnAppend(Object partition, Runnable listener) {
        APPEND_LISTENERS.computeIfPresent(partition, (key, existing) -> {
            List<Runnable> remaining = existing.stream().filter(other -> other != listener).toList();
            return remaining.isEmpty() ? null : remaining; // Null removes the partition's entry.
        });
    }

    /** Returns the number of metadata deltas so far. While it does not change, no leader on this broker has changed. */
    public static long deltasApplied() {
        return DELTAS_APPLIED.get();
    }
}
