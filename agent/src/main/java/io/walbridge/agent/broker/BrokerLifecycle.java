// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.broker;

/** Receives the broker's startup and shutdown events, one at a time. */
public interface BrokerLifecycle {
    /** Called after the ReplicaManager's constructor, with its arguments. */
    void created(Object replicaManager, Object[] arguments);

    /** Called before a controlled shutdown, while the broker still leads its partitions. */
    void shutdownRequested();

    /** Called before the ReplicaManager shuts down. Clients are disconnected, but the logs are still open. */
    void shuttingDown();
}
