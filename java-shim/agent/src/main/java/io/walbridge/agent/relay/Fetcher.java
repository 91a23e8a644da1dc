// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.relay;

import java.net.InetSocketAddress;
import java.time.Duration;

/** The state of one replica fetcher thread. Only that thread changes it; times are those of System.nanoTime. */
final class Fetcher {
    static final Duration BETWEEN_EXCUSES = Duration.ofSeconds(1);
    /**
     * The first version of a fetch that carries the follower's broker epoch. Without it a leader could count an old
     * fetch, which was stuck in a frozen daemon, for a follower that has restarted with a shorter log since.
     */
    static final short FENCED_FETCH = 15;

    private final int leader;
    private final boolean relayedRoute;
    private final LongPoll longPoll;
    /** The port of this host where the daemon takes its connection; 0 if that leads to the leader. */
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

    /** Whether its connection leads to the daemon. */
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

    /** Whether a connection to this address ends at the daemon: never if it leaves the host. */
    boolean endsAtDaemon(InetSocketAddress remote) {
        return relayed() && remote.getAddress().isLoopbackAddress() && remote.getPort() == daemonPort;
    }

    /** Whether Kafka may fetch again at once after a failure. A failure that lasts must run into Kafka's back-off. */
    boolean excuses(long now) {
        if (excused && now - excusedAt < BETWEEN_EXCUSES.toNanos()) {
            return false;
        }
        excused = true;
        excusedAt = now;
        return true;
    }
}
