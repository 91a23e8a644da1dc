// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.relay;

import io.walbridge.agent.relay.hooks.FetcherPool;
import io.walbridge.agent.relay.hooks.FetcherPool.FetcherThread;
import io.walbridge.agent.relay.hooks.FetcherPool.PartitionFilter;
import io.walbridge.agent.worker.WorkerLoop;

import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.Semaphore;
import java.util.concurrent.TimeUnit;

/**
 * Reconciles the placement of partitions on direct and relayed fetchers with the routes. It keeps no state per
 * partition: Kafka puts a partition on a direct fetcher after a leader change, a reassignment or a resize, and the next
 * scan moves it.
 */
final class PartitionMover implements WorkerLoop.Step {
    private static final Duration SCAN_INTERVAL = Duration.ofMillis(200);
    /** Applies while the relay is disabled and no relayed fetcher is left. */
    private static final Duration IDLE_INTERVAL = Duration.ofMinutes(1);
    /** The longest that a fetcher pauses to receive partitions. After a timeout, the next scan retries. */
    private static final Duration HANDOFF_TIMEOUT = Duration.ofMillis(25);

    private final FetcherPool pool;
    private final RoutingTable routing;
    private final Semaphore wakeup;
    /** The threads that should pause before their next fetch, each with the source of its new partitions. */
    private final Map<Thread, FetcherThread> awaited = new ConcurrentHashMap<>();
    private final Map<Thread, Handoff> paused = new ConcurrentHashMap<>();
    private Duration interval = SCAN_INTERVAL;

    private record Handoff(FetcherThread source, CountDownLatch done) {}

    /** @param wakeup a permit triggers a scan */
    PartitionMover(FetcherPool pool, RoutingTable routing, Semaphore wakeup) {
        this.pool = pool;
        this.routing = routing;
        this.wakeup = wakeup;
    }

    /** Called by every replica fetcher thread between two fetches. */
    void pauseForHandoff() {
        Thread thread = Thread.currentThread();
        FetcherThread source = awaited.remove(thread);
        if (source == null) {
            return;
        }
        Handoff handoff = new Handoff(source, new CountDownLatch(1));
        paused.put(thread, handoff);
        wakeup.release();
        try {
            handoff.done.await(HANDOFF_TIMEOUT.toNanos(), TimeUnit.NANOSECONDS);
        } catch (InterruptedException e) {
            thread.interrupt();
        } finally {
            paused.remove(thread);
        }
    }

    @Override
    public void runOnce() throws InterruptedException {
        wakeup.tryAcquire(interval.toNanos(), TimeUnit.NANOSECONDS);
        wakeup.drainPermits();
        awaited.keySet().removeIf(thread -> !thread.isAlive());
        List<FetcherThread> fetchers = pool.fetchers();
        if (!routing.isEnabled() && fetchers.stream().noneMatch(FetcherThread::isRelayed)) {
            interval = IDLE_INTERVAL;
            return;
        }
        interval = SCAN_INTERVAL;
        for (FetcherThread source : fetchers) {
            completeHandoffs(); // A paused fetcher must not wait for the whole scan.
            move(source);
        }
        pool.shutDownIdle();
    }

    private void completeHandoffs() {
        paused.forEach((thread, handoff) -> {
            move(handoff.source);
            paused.remove(thread, handoff);
            handoff.done.countDown();
        });
    }

    private void move(FetcherThread source) {
        if (source.isRelayed() || !routing.relayedTopics(source.leader()).isEmpty()) {
            pool.move(source, misplaced(routing, source), paused::containsKey)
                    .ifPresent(twin -> awaited.put(twin, source));
        }
    }

    /** Selects the partitions that belong on the other route. A relayed partition that lags also starts a cooldown. */
    static PartitionFilter misplaced(RoutingTable routing, FetcherThread source) {
        Map<String, RoutingTable.Exceptions> topics = routing.relayedTopics(source.leader());
        return (partition, atHighWatermark) -> {
            RoutingTable.Exceptions exceptions = topics.get(partition.topic());
            if (exceptions == null || exceptions.direct().contains(partition.partition())) {
                return source.isRelayed();
            }
            boolean lags = exceptions.lagging().contains(partition.partition());
            if (lags && source.isRelayed()) {
                routing.fallBack(source.leader(), Reasons.SLOW, "partition " + partition + " is lagging");
            }
            return source.isRelayed() != (!lags && atHighWatermark);
        };
    }
}
