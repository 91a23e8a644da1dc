// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.relay;

import java.util.Set;

/** How the broker's replica fetchers reach their leaders, as {@code walbridge:type=Relay}. */
public interface RelayMXBean {
    /** Whether fetches may go through the daemon: walbridge.relay.enable. */
    boolean isEnabled();

    /** The leaders whose fetches go through the daemon now. */
    Set<Integer> getRelayedLeaders();

    /** Connections that were led to the daemon. */
    long getRelayedConnections();

    /** Connections that went to the leader because the daemon declined them, or did not answer in time. */
    long getRejectedConnections();

    /** Fetches that failed on their way through the daemon and were repeated without Kafka's back-off. */
    long getImmediateRetries();

    /** Connections that were cut because the daemon missed its heartbeat or a fetch was overdue. */
    long getAbortedConnections();
}
