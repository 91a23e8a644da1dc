// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.relay.hooks;

import org.apache.kafka.common.message.FetchResponseData;
import org.apache.kafka.common.requests.FetchRequest;

/** The follower's side of the relay: intercepts the replica fetchers. Each method runs on the affected thread. */
public interface ReplicaFetchers {
    /** This thread has no request in flight and holds no lock. The call may block briefly. */
    void betweenFetches();

    /** This thread, which may not be a replica fetcher, is about to send the request. May be called twice. */
    void beforeFetch(FetchRequest request);

    /** This thread has received the response, and Kafka has not processed it yet. The call may block. */
    void afterFetch(FetchResponseData response);

    /** This thread is about to append fetched records. Returns null, or the result of {@link FollowerLog#appendInParts}. */
    Object append(Object partition, Object records, int leaderEpoch) throws Throwable;
}
