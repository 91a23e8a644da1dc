// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.relay.hooks;

import io.walbridge.agent.broker.AuthorizedRequests;
import io.walbridge.agent.broker.BrokerMetadata;
import io.walbridge.agent.broker.LogHooks;
import io.walbridge.agent.hook.HookCallException;
import io.walbridge.agent.hook.HookMismatchException;
import org.apache.kafka.common.TopicPartition;

import java.util.function.Consumer;

/** Gives the relay the cluster metadata, and creates the objects through which the relay acts on Kafka. Thread-safe. */
public final class ClusterView extends BrokerMetadata {
    private final LogHooks hooks;
    private final RelayHooks relay;
    private final AuthorizedRequests requests;
    private final Object replicaManager;

    /** @throws HookMismatchException naming the first hook that is not as expected */
    public ClusterView(LogHooks hooks, Object replicaManager) throws HookMismatchException {
        super(hooks, replicaManager);
        this.hooks = hooks;
        this.replicaManager = replicaManager;
        relay = new RelayHooks(replicaManager.getClass().getClassLoader());
        requests = new AuthorizedRequests(replicaManager.getClass().getClassLoader());
    }

    public FetcherPool newFetcherPool() {
        return new FetcherPool(hooks, relay, replicaManager);
    }

    /** Whether Kafka is waiting for a replica fetcher's thread to end. It takes no lock. */
    public boolean isStopping(Thread fetcher) {
        return HookCallException.call(() -> (boolean) relay.isShutdownInitiated.invokeExact((Object) fetcher));
    }

    /** @param onTransactionMarker called on the appending thread after it has appended a transaction marker; must not block */
    public LeaderTraffic newLeaderTraffic(Consumer<TopicPartition> onTransactionMarker) {
        return new LeaderTraffic(hooks, relay, replicaManager, onTransactionMarker);
    }

    public FollowerLog newFollowerLog() {
        return new FollowerLog(hooks, relay, config().getInt("replica.fetch.max.bytes"));
    }

    public FetchPath newFetchPath(FollowerFetches fetches) {
        return new FetchPath(hooks, relay, requests, fetches);
    }
}
