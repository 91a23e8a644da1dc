// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.relay.hooks;

import io.walbridge.proto.v1.FetchRequestTag;
import io.walbridge.proto.v1.FetchResponseTag;
import org.apache.kafka.common.Uuid;

import java.util.List;
import java.util.function.BooleanSupplier;

/**
 * The leader's side of the relay: decides how followers' fetches are served. It sees only requests that Kafka has
 * authorized for ClusterAction. No method may block.
 */
public interface FollowerFetches {
    /** The rack id of a Fetch request that accepts pointers, with the version of their format. */
    String MARK = "walbridge/1";

    /** A replica fetcher thread of another broker. It has one request in flight. */
    record FetcherId(int follower, String clientId) {}

    /** A partition, and the position from which a request reads it. */
    record Position(Uuid topicId, int partition, int leaderEpoch, long offset) {}

    /** The decision for one read of a partition. */
    interface Offer {
        /** Returns how many bytes Kafka should read instead of maxBytes. Zero withholds all records. */
        int readBytes(int maxBytes);

        /** Returns the offset that the follower must reach to count as caught up. */
        long endOffset(long logEndOffset);

        /** Kafka has validated the position, and has read these records from its log. */
        void onRead(Object records);
    }

    /**
     * A partition of a response that has records.
     *
     * @param index counts the response's partitions over all topics
     */
    record Served(Uuid topicId, int index, Object records, int bytes) {}

    /**
     * A marked request is about to read a partition. It does so again after waiting in the purgatory.
     *
     * @param request identifies the request
     * @param responseBytes the request's size limit
     * @param isReadable whether Kafka would now return records or an error for this position
     * @return null to leave the read to Kafka
     */
    Offer offer(FetcherId fetcher, Object request, boolean isFirstRead, int responseBytes, Position position,
            BooleanSupplier isReadable);

    /** Whether a marked request must stay in the purgatory, because any new records are withheld. */
    boolean mustWait(FetcherId fetcher, Object request);

    /**
     * A response is about to be sent.
     *
     * @param tag null if the follower has the relay disabled, or does not run the agent
     * @return the response's tag, whose pointers replace the records of their partitions; null if tag is
     */
    FetchResponseTag respond(FetcherId fetcher, FetchRequestTag tag, boolean isMarked, List<Served> partitions);
}
