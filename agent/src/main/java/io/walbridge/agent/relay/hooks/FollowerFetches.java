// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.relay.hooks;

import io.walbridge.proto.v1.FetchRequestTag;
import io.walbridge.proto.v1.FetchResponseTag;
import org.apache.kafka.common.Uuid;

import java.util.List;
import java.util.function.LongSupplier;

/**
 * The leader's side of the relay, as Kafka's fetch path calls it. It decides how the fetches of followers are served. It sees only
 * requests that Kafka has authorized for ClusterAction. No method may block.
 */
public interface FollowerFetches {
    /**
     * A <em>marked</em> Fetch request has this rack id, and accepts pointers in place of records. The number is the version of the
     * pointers' format. Kafka ignores the rack id of a replica, but passes it down to the log read.
     */
    String MARK = "walbridge/1";

    /**
     * Identifies a replica fetcher thread of another broker. Such a thread has only one request in flight.
     *
     * @param follower the broker's id
     */
    record FetcherId(int follower, String clientId) {}

    /** A partition, and the position from which a request reads it. */
    record Position(Uuid topicId, int partition, int leaderEpoch, long offset) {}

    /** What the relay offers to a follower in one read of one partition. */
    interface Offer {
        /** Returns how many bytes Kafka should read instead of maxBytes. Zero withholds all records. */
        int readBytes(int maxBytes);

        /** Returns the offset that the follower must reach to count as caught up. Withheld records do not count as lag. */
        long endOffset(long logEndOffset);

        /** Called after Kafka has validated the position, with the records that it has read from its log. */
        void onRead(Object records);
    }

    /**
     * A partition that has records in a response.
     *
     * @param index the partition's position in the response, over all topics
     * @param records Kafka's records object, which is only compared by identity
     */
    record Served(Uuid topicId, int index, Object records, int bytes) {}

    /**
     * Called before a marked request reads a partition. A request reads its partitions again after it has waited in the purgatory.
     *
     * @param request identifies the request, and is only compared by identity
     * @param isFirstRead false if the request has waited in the purgatory
     * @param maxResponseBytes the request's size limit
     * @param logEndOffset returns the current end of the partition's log, or -1 if this broker no longer leads the partition
     * @return null to leave the read to Kafka
     */
    Offer offer(FetcherId fetcher, Object request, boolean isFirstRead, int maxResponseBytes, Position position,
            LongSupplier logEndOffset);

    /** Whether a marked request must stay in the purgatory, because all new records of its partitions are withheld. */
    boolean mustWait(FetcherId fetcher, Object request);

    /**
     * Called before a response is sent to a follower.
     *
     * @param requestTag null if the request has no tag, like most requests of a busy direct fetcher
     * @return the response's tag, whose pointers replace the records of their partitions; null if the request has no tag
     */
    FetchResponseTag respond(FetcherId fetcher, FetchRequestTag requestTag, boolean isMarked, List<Served> partitions);
}
