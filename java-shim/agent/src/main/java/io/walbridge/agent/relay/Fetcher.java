// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.relay;

import java.net.InetSocketAddress;
import java.time.Duration;

/** The state of one replica fetcher thread, which is its only writer. Timestamps are System.nanoTime values. */
final class Fetcher {
    static final Duration BETWEEN_EXCUSES = Duration.ofSeconds(1);
    /**
     * The first Fetch version with the follower's broker epoch (KIP-903). Without it, a leader could accept a stale
     * fetch from a frozen daemon after the follower has restarted with a shorter log.
     */
    static final short FENCED_FETCH = 15;

    private final int leader;
    private final boolean relayedRoute;
    private final LongPoll longPoll;
    /** The daemon's loopback port, or 0 if the connection is direct. */
    private volatile int daemonPort;
    private volatile long sentAt;
    private volatile boolean inFlight;
    private boolean excused;
    private long excusedAt;

    /** @param longPoll shared with the twin on the other route */
    Fetcher(int leader, boolean relayedRoute, LongPoll longPoll) {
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
    boolean relayed() {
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
        return relayed() && inFlight && now - sentAt >= timeout.toNanos();
    }

    void connectsDirectly() {
        daemonPort = 0;
    }

    void connectsToDaemon(int port) {
        daemonPort = port;
    }

    boolean endsAtDaemon(InetSocketAddress remote) {
        return relayed() && remote.getAddress().isLoopbackAddress() && remote.getPort() == daemonPort;
    }

    /** Allows one immediate retry per second. Persistent failures must still trigger Kafka's backoff. */
    boolean excuses(long now) {
        if (excused && now - excusedAt < BETWEEN_EXCUSES.toNanos()) {
            return false;
        }
        excused = true;
        excusedAt = now;
        return true;
    }
}
