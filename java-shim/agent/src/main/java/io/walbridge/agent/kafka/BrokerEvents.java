// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.kafka;

import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.atomic.AtomicLong;
import java.util.concurrent.atomic.AtomicReference;

/** What the woven classes call: public, since the calls come from Kafka's own packages. */
public final class BrokerEvents {
    private static final AtomicLong DELTAS_APPLIED = new AtomicLong();
    private static final AtomicReference<Runnable> DELTA_LISTENER = new AtomicReference<>();
    /** By kafka.cluster.Partition, which is equal to another of the same name. */
    private static final Map<Object, Runnable> APPEND_LISTENERS = new ConcurrentHashMap<>();

    private static volatile BrokerLifecycle lifecycle;
    private static volatile boolean off;

    private BrokerEvents() {}

    /** The broker has made its ReplicaManager, with these arguments. */
    public static synchronized void created(Object replicaManager, Object[] arguments) {
        AckEvents.created(replicaManager, arguments);
        if (!off) {
            lifecycle.created(replicaManager, arguments);
        }
    }

    /** The broker has taken over a change of the cluster's metadata. On its metadata thread, which must not wait. */
    public static void deltaApplied() {
        DELTAS_APPLIED.incrementAndGet();
        Runnable listener = DELTA_LISTENER.get();
        if (listener != null) {
            listener.run();
        }
    }

    /** Records were appended to a partition that this broker leads. On the thread of a request, which must not wait. */
    public static void appended(Object partition) {
        Runnable listener = APPEND_LISTENERS.get(partition);
        if (listener != null) {
            listener.run();
        }
    }

    /** The broker shuts its ReplicaManager down. */
    public static synchronized void shuttingDown() {
        lifecycle.shuttingDown();
    }

    /** What is woven in drops its errors, so this class has to be there before: the call loads it. */
    static void tell(BrokerLifecycle listener) {
        lifecycle = listener;
    }

    /** A class of the broker could not be woven: nothing is uploaded, half of it would be worse. Returns at once. */
    static void turnOff(BrokerLifecycle listener) {
        lifecycle = listener;
        off = true;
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
        APPEND_LISTENERS.put(partition, listener);
    }

    static void removeOnAppend(Object partition, Runnable listener) {
        APPEND_LISTENERS.remove(partition, listener);
    }

    static long deltasApplied() {
        return DELTAS_APPLIED.get();
    }
}
