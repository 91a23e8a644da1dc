// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.relay.hooks;

import io.walbridge.agent.broker.BrokerHooks;
import io.walbridge.agent.hook.HookCallException;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.internals.PartitionStates;

import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.locks.Condition;
import java.util.concurrent.locks.Lock;
import java.util.concurrent.locks.ReentrantLock;
import java.util.concurrent.locks.ReentrantReadWriteLock;
import java.util.function.Predicate;

/**
 * Moves partitions between the threads of Kafka's ReplicaFetcherManager (ADR 20).
 *
 * <p>Kafka's own fetchers, with ids from 0, are the direct route. Fetcher {@code n} has a relayed twin with id
 * {@code -1 - n}. The twins are in the manager's map, so Kafka removes partitions from them, reports their metrics and
 * shuts them down, but it never assigns a partition to them.
 *
 * <p>Lock order: the manager's lock, then the fetchers' partition locks. Never call this class from a fetcher thread,
 * because Kafka joins those threads while it holds the manager's lock.
 *
 * <p>On Kafka 3.9 with TLS, creating or closing a fetcher also takes the lock of the dynamic configuration. A change of
 * num.replica.fetchers takes that lock before the manager's, and a leader change after it. No order is safe, so this
 * class takes it with a timeout.
 */
public final class FetcherPool {
    /** A fetcher holds its partition lock during disk and network I/O. A blocked one must not delay the others. */
    private static final long LOCK_TIMEOUT_MS = 50;

    private final RelayHooks hooks;
    private final Object manager;
    private final Object managerLock;
    private final Lock configLock;
    /** A live view of the manager's threads by BrokerIdAndFetcherId, guarded by managerLock. */
    private final Map<Object, Thread> threads;

    /** A replica fetcher thread. */
    public record FetcherThread(Thread thread, int leader, int id) {
        public boolean isRelayed() {
            return id < 0;
        }

        /** Returns the id of the corresponding fetcher on the other route. */
        public int twinId() {
            return -1 - id;
        }
    }

    /** Selects the partitions to move. It runs under Kafka's locks and must not block. */
    public interface PartitionFilter {
        /** @param atHighWatermark whether the replica has reached the last high watermark that the leader sent */
        boolean shouldMove(TopicPartition partition, boolean atHighWatermark);
    }

    @SuppressWarnings("unchecked")
    FetcherPool(BrokerHooks broker, RelayHooks hooks, Object replicaManager) {
        this.hooks = hooks;
        try {
            manager = (Object) hooks.fetcherManager.invokeExact(replicaManager);
            managerLock = (Object) hooks.managerLock.invokeExact(manager);
            Object dynamicConfig = (Object) broker.dynamicConfig.invokeExact((Object) broker.config.invokeExact(replicaManager));
            configLock = ((ReentrantReadWriteLock) (Object) hooks.configLock.invokeExact(dynamicConfig)).writeLock();
            Object map = (Object) hooks.fetcherThreads.invokeExact(manager);
            threads = (Map<Object, Thread>) (Object) hooks.asJavaMap.invokeExact(map);
        } catch (Throwable e) {
            throw HookCallException.rethrow(e);
        }
    }

    /** Returns a snapshot of the fetcher threads of both routes. */
    public List<FetcherThread> fetchers() {
        return HookCallException.call(() -> {
            List<FetcherThread> all = new ArrayList<>();
            synchronized (managerLock) {
                for (var entry : threads.entrySet()) {
                    all.add(new FetcherThread(entry.getValue(), (int) hooks.keyLeader.invokeExact(entry.getKey()),
                            (int) hooks.keyFetcherId.invokeExact(entry.getKey())));
                }
            }
            return all;
        });
    }

    /**
     * Moves the selected partitions to the source's twin, which is created if necessary. The fetch state is transferred
     * unchanged, so a move never truncates a log or throttles an in-sync replica. If a lock is not available in time,
     * nothing moves.
     *
     * @param isPaused whether a thread is waiting between two fetches
     * @return the twin if nothing moved because it has a fetch in flight; the partitions would stall until its long
     *     poll ends
     */
    public Optional<Thread> move(FetcherThread source, PartitionFilter filter, Predicate<Thread> isPaused) {
        if (withLock(source.thread, true, () -> select(source.thread, filter).isEmpty())) {
            return Optional.empty();
        }
        return HookCallException.call(() -> {
            synchronized (managerLock) {
                Thread twin = twinOf(source);
                if (twin == null) {
                    return Optional.empty();
                }
                boolean isNew = twin.getState() == Thread.State.NEW;
                try {
                    boolean busy = withLock(source.thread, false, () -> withLock(twin, false, () -> {
                        if (!isNew && !isPaused.test(twin) && !isBackingOff(twin)) {
                            return true;
                        }
                        transfer(source.thread, twin, filter);
                        return false;
                    }));
                    return busy ? Optional.of(twin) : Optional.empty();
                } finally {
                    if (isNew) {
                        twin.start();
                    }
                }
            }
        });
    }

    /** Shuts down the fetchers without partitions, each only after it has closed its fetch session on the leader. */
    public void shutDownIdle() {
        for (FetcherThread fetcher : fetchers()) {
            if (isIdle(fetcher.thread)) {
                synchronized (managerLock) {
                    tryLocked(configLock, false, () -> shutDownIfIdle(fetcher));
                }
            }
        }
    }

    /** Requires the manager's lock. Returns whether the fetcher was shut down. */
    private boolean shutDownIfIdle(FetcherThread fetcher) throws Throwable {
        boolean isRemoved = isIdle(fetcher.thread) && threads.remove(key(fetcher.leader, fetcher.id), fetcher.thread);
        if (isRemoved) {
            hooks.shutDownFetcher.invokeExact((Object) fetcher.thread);
        }
        return isRemoved;
    }

    /**
     * Returns null if Kafka has retired the source, or if the twin has died, uses another address of the leader, or cannot be
     * created now.
     */
    private Thread twinOf(FetcherThread source) throws Throwable {
        if (threads.get(key(source.leader, source.id)) != source.thread) {
            return null;
        }
        int id = source.twinId();
        Thread twin = threads.get(key(source.leader, id));
        if (twin != null) {
            return twin.isAlive() && endpoint(twin).equals(endpoint(source.thread)) ? twin : null;
        }
        return tryLocked(configLock, null, () -> {
            Thread created = (Thread) (Object) hooks.createFetcher.invokeExact(manager, id, endpoint(source.thread));
            threads.put(key(source.leader, id), created);
            return created;
        });
    }

    /** Kafka ignores the moved partitions in a response that the source has in flight. */
    private void transfer(Thread source, Thread target, PartitionFilter filter) throws Throwable {
        Map<TopicPartition, Object> moving = select(source, filter);
        Object names = (Object) hooks.asScalaSet.invokeExact((Object) moving.keySet());
        moving.forEach(states(target)::updateAndMoveToEnd);
        hooks.removePartitions.invoke(source, names);
        condition(target).signalAll();
    }

    private Map<TopicPartition, Object> select(Thread fetcher, PartitionFilter filter) throws Throwable {
        Map<TopicPartition, Object> selected = new HashMap<>();
        for (var entry : states(fetcher).partitionStateMap().entrySet()) {
            if (filter.shouldMove(entry.getKey(), (boolean) hooks.isReplicaInSync.invokeExact(entry.getValue()))) {
                selected.put(entry.getKey(), entry.getValue());
            }
        }
        return selected;
    }

    private boolean isIdle(Thread fetcher) {
        // PartitionStates.size is thread-safe.
        return HookCallException.call(() -> states(fetcher).size() == 0)
                && withLock(fetcher, false, () -> isBackingOff(fetcher));
    }

    /** Whether the fetcher waits because it has no request to send. Requires its partition lock. */
    private boolean isBackingOff(Thread fetcher) throws Throwable {
        return lock(fetcher).hasWaiters(condition(fetcher));
    }

    private boolean withLock(Thread fetcher, boolean onTimeout, HookCallException.Call<Boolean> action) {
        return HookCallException.call(() -> tryLocked(lock(fetcher), onTimeout, action));
    }

    private static <T> T tryLocked(Lock lock, T onTimeout, HookCallException.Call<T> action) {
        return HookCallException.call(() -> {
            if (!lock.tryLock(LOCK_TIMEOUT_MS, TimeUnit.MILLISECONDS)) {
                return onTimeout;
            }
            try {
                return action.call();
            } finally {
                lock.unlock();
            }
        });
    }

    private Object key(int leader, int id) throws Throwable {
        return (Object) hooks.fetcherKey.invokeExact(leader, id);
    }

    private Object endpoint(Object fetcher) throws Throwable {
        return (Object) hooks.brokerEndPoint.invokeExact((Object) hooks.fetcherLeader.invokeExact(fetcher));
    }

    private ReentrantLock lock(Object fetcher) throws Throwable {
        return (ReentrantLock) (Object) hooks.partitionLock.invokeExact(fetcher);
    }

    private Condition condition(Object fetcher) throws Throwable {
        return (Condition) (Object) hooks.partitionCondition.invokeExact(fetcher);
    }

    @SuppressWarnings("unchecked")
    private PartitionStates<Object> states(Object fetcher) throws Throwable {
        return (PartitionStates<Object>) (Object) hooks.partitionStates.invokeExact(fetcher);
    }
}
