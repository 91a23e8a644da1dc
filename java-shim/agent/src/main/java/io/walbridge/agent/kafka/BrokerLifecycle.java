// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.kafka;

/** Receives the broker's startup and shutdown events, one at a time. */
public interface BrokerLifecycle {
    /** Returns the agent's broker properties. Called on any thread, also on controllers, but never from a transformer. */
    BrokerKeys keys();

    /** Called after the ReplicaManager's constructor, with its arguments. */
    void created(Object replicaManager, Object[] arguments);

    /** Called before a controlled shutdown, while the broker still leads its partitions. */
    default void shutdownRequested() {}

    /** Called before the ReplicaManager shuts down. Clients are disconnected, but the logs are still open. */
    void shuttingDown();

    /** Called if a broker class cannot be instrumented. Loading further agent classes may fail too. */
    void failed(Throwable reason);

    /** Called before the broker starts if Kafka lacks the ReplicaManager class, so that no other event follows. */
    void unsupported();
}
