// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.relay;

import java.net.InetSocketAddress;
import java.time.Duration;

/** The state of one replica fetcher thread, which is its only writer. Timestamps are System.nanoTime values. */
final class FetcherState {
    static final Duration IMMEDIATE_RETRY_INTERVAL = Duration.ofSeconds(1);
    /**
     * The first Fetch version with the follower's broker epoch (KIP-903). Without it, a leader could accept a stale
     * fetch from a frozen daemon after the follower has restarted with a shorter log.
     */
    static final short MIN_FETCH_VERSION = 15;

    private final int leader;
    private final boolean relayedRoute;
    private final LongPoll longPoll;
    /** The daemon's loopback port, or 0 if the connection is direct. */
    private volatile int daemonPort;
    private volatile long sentAt;
    private volatile boolean inFlight;
    private boolean retried;
    private long retriedAt;

    /** @param longPoll shared with the twin on the other route */
    FetcherState(int leader, boolean relayedRoute, LongPoll longPoll) {
        this.leader = leader;
        this.relayedRoute = relayedRoute;
        this.longPoll = longPoll;
    }

    /** Whether it fetches relayed partitions. During a fallback it connects to the leader until they have moved. */
    boolean onRelayedRoute() {
        return relayedRoute;
    }

    LongPoll longPoll() {
        return longPoll;
    }

    int leader() {
        return leader;
    }

    /** Whether the fetcher is connected to the daemon. */
    boolean isRelayed() {
        return daemonPort != 0;
    }

    void requestSent(long now) {
        sentAt = now;
        inFlight = true;
    }

    void requestCompleted() {
        inFlight = false;
    }

    /** Whether a request through the daemon has been in flight for at least the timeout. */
    boolean isOverdue(Duration timeout, long now) {
        return isRelayed() && inFlight && now - sentAt >= timeout.toNanos();
    }

    void markDirect() {
        daemonPort = 0;
    }

    void markRelayed(int port) {
        daemonPort = port;
    }

    boolean isDaemonConnection(InetSocketAddress remote) {
        return isRelayed() && remote.getAddress().isLoopbackAddress() && remote.getPort() == daemonPort;
    }

    /** Allows one immediate retry per second. Persistent failures must still trigger Kafka's backoff. */
    boolean tryImmediateRetry(long now) {
        if (retried && now - retriedAt < IMMEDIATE_RETRY_INTERVAL.toNanos()) {
            return false;
        }
        retried = true;
        retriedAt = now;
        return true;
    }
}
