// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.relay;

import io.walbridge.agent.relay.RoutingTable.DirectPartitions;
import io.walbridge.agent.relay.hooks.FetcherPool;
import io.walbridge.agent.relay.hooks.FetcherPool.FetcherThread;
import io.walbridge.agent.relay.hooks.FetcherPool.PartitionFilter;
import io.walbridge.agent.worker.WorkerLoop;

import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.Semaphore;
import java.util.concurrent.TimeUnit;

/**
 * Moves partitions between the follower's direct fetchers and their relayed twins, so that each partition is on the route that the
 * {@link RoutingTable} demands. It keeps no state per partition: after a leader change, a reassignment or a resize of the fetcher
 * pool, Kafka puts a partition on a direct fetcher, and the next scan moves it.
 *
 * <p>A partition that is moved to a fetcher with a request in flight would stall until that long poll ends. Such a move needs a
 * <em>handoff</em>: the receiving fetcher pauses before its next request and wakes the mover, which moves the partitions and lets
 * the fetcher continue.
 *
 * <p>It runs on the thread {@code walbridge-relay-mover}, except for {@link #pauseForHandoff}.
 */
final class PartitionMover implements WorkerLoop.Step {
    private static final Duration SCAN_INTERVAL = Duration.ofMillis(200);
    /** The interval while the relay is disabled and no relayed fetcher is left. */
    private static final Duration IDLE_INTERVAL = Duration.ofMinutes(1);
    /** The longest that a fetcher pauses to receive partitions. After a timeout, the next scan retries. */
    private static final Duration HANDOFF_TIMEOUT = Duration.ofMillis(25);

    private final FetcherPool pool;
    private final RoutingTable routing;
    private final Semaphore wakeup;
    /** The fetcher threads that should pause before their next request, each with the fetcher that has their new partitions. */
    private final Map<Thread, FetcherThread> requestedHandoffs = new ConcurrentHashMap<>();
    /** The fetcher threads that are pausing now. */
    private final Map<Thread, Handoff> pausedFetchers = new ConcurrentHashMap<>();
    private Duration interval = SCAN_INTERVAL;

    /**
     * @param source the fetcher that has the partitions
     * @param done lets the paused fetcher continue
     */
    private record Handoff(FetcherThread source, CountDownLatch done) {}

    /** @param wakeup a permit triggers a scan */
    PartitionMover(FetcherPool pool, RoutingTable routing, Semaphore wakeup) {
        this.pool = pool;
        this.routing = routing;
        this.wakeup = wakeup;
    }

    /** Called by every replica fetcher thread between two fetches. It returns at once unless a handoff has been requested. */
    void pauseForHandoff() {
        Thread thread = Thread.currentThread();
        FetcherThread source = requestedHandoffs.remove(thread);
        if (source == null) {
            return;
        }
        Handoff handoff = new Handoff(source, new CountDownLatch(1));
        pausedFetchers.put(thread, handoff);
        wakeup.release();
        try {
            handoff.done.await(HANDOFF_TIMEOUT.toNanos(), TimeUnit.NANOSECONDS);
        } catch (InterruptedException e) {
            thread.interrupt();
        } finally {
            pausedFetchers.remove(thread);
        }
    }

    @Override
    public void runOnce() throws InterruptedException {
        wakeup.tryAcquire(interval.toNanos(), TimeUnit.NANOSECONDS);
        wakeup.drainPermits();
        requestedHandoffs.keySet().removeIf(thread -> !thread.isAlive());

        List<FetcherThread> fetchers = pool.fetchers();
        if (!routing.isEnabled() && fetchers.stream().noneMatch(FetcherThread::isRelayed)) {
            interval = IDLE_INTERVAL;
            return;
        }
        interval = SCAN_INTERVAL;
        for (FetcherThread source : fetchers) {
            completeHandoffs(); // A paused fetcher must not wait for the whole scan.
            moveMisplaced(source);
        }
        pool.shutDownIdle();
    }

    private void completeHandoffs() {
        pausedFetchers.forEach((thread, handoff) -> {
            moveMisplaced(handoff.source);
            pausedFetchers.remove(thread, handoff);
            handoff.done.countDown();
        });
    }

    /** Moves a fetcher's misplaced partitions to its twin, or requests a handoff if the twin is busy. */
    private void moveMisplaced(FetcherThread source) {
        if (!source.isRelayed() && routing.relayedTopics(source.leader()).isEmpty()) {
            return; // All partitions of this leader belong on direct fetchers.
        }
        Optional<Thread> busyTwin = pool.move(source, misplaced(routing, source), pausedFetchers::containsKey);
        busyTwin.ifPresent(twin -> requestedHandoffs.put(twin, source));
    }

    /**
     * Returns a filter for the partitions of a fetcher that belong on the other route. A partition of a relayed topic belongs on the
     * relayed route once it has caught up. If the filter finds a lagging partition on a relayed fetcher, it also starts a cooldown.
     */
    static PartitionFilter misplaced(RoutingTable routing, FetcherThread source) {
        Map<String, DirectPartitions> relayedTopics = routing.relayedTopics(source.leader());
        return (partition, isAtHighWatermark) -> {
            DirectPartitions direct = relayedTopics.get(partition.topic());
            boolean mustBeDirect = direct == null || direct.changingLeader().contains(partition.partition());
            if (mustBeDirect) {
                return source.isRelayed();
            }
            boolean isLagging = direct.lagging().contains(partition.partition());
            if (isLagging && source.isRelayed()) {
                routing.fallBack(source.leader(), Reasons.SLOW, "partition " + partition + " is lagging");
            }
            boolean shouldBeRelayed = !isLagging && isAtHighWatermark;
            return shouldBeRelayed != source.isRelayed();
        };
    }
}
