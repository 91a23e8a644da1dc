// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.relay.hooks;

import org.apache.kafka.common.message.FetchResponseData;
import org.apache.kafka.common.requests.FetchRequest;

/** The follower's side of the relay, as Kafka's replica fetchers call it. Each method runs on the thread that it concerns. */
public interface ReplicaFetchers {
    /** Called while a fetcher has no request in flight and holds no lock. It may block briefly. */
    void betweenFetches();

    /**
     * Called before a Fetch request is sent, and may modify it. It can be called twice for one request, and also on a thread that is
     * not a replica fetcher.
     */
    void beforeFetch(FetchRequest request);

    /** Called with a response that Kafka has not processed yet, and may modify it. It may block. */
    void afterFetch(FetchResponseData response);

    /**
     * Called before fetched records are appended to a follower's log.
     *
     * @return the result of {@link FollowerLog#appendInParts}, or null to leave the append to Kafka
     */
    Object append(Object partition, Object records, int leaderEpoch) throws Throwable;
}
