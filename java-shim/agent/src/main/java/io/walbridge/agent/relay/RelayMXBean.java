// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.relay;

import java.util.Set;

/** The relay's metrics, registered as {@code walbridge:type=Relay}. */
public interface RelayMXBean {
    /** Whether fetches may go through the daemon: walbridge.relay.enable. */
    boolean isEnabled();

    /** The leaders whose fetches go through the daemon now. */
    Set<Integer> getRelayedLeaders();

    /** Connections routed to the daemon since the broker started. */
    long getRelayedConnections();

    /** Connections that went directly to the leader because the daemon rejected them or timed out. */
    long getRejectedConnections();

    /** Failed relayed fetches that were retried without replica.fetch.backoff.ms. */
    long getImmediateRetries();

    /** Connections aborted because the daemon missed its heartbeat or a fetch was overdue. */
    long getAbortedConnections();

    /** Client requests that were read while an earlier request of their connection was pending. */
    long getPipelinedRequests();
}
