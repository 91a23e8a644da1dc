// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.accounting;

import org.apache.kafka.common.Uuid;

/** Sums the partitions of one topic in a Fetch or ShareFetch response. Partitions with an error are left out. */
final class FetchedTopic {
    final Uuid id;
    final String name;
    /** The partitions in the response, including those without records. */
    int partitions;
    int partitionsWithRecords;
    /** The size of the record batches. */
    long bytes;
    /** The bytes that a follower serves to a consumer in its zone, in place of a leader in another zone. */
    long avoidedBytes;

    FetchedTopic(Uuid id, String name) {
        this.id = id;
        this.name = name;
    }

    void addPartition(int recordBytes) {
        partitions++;
        bytes += recordBytes;
        if (recordBytes > 0) {
            partitionsWithRecords++;
        }
    }

    /**
     * Returns this topic's part of the overhead of a request and its response.
     *
     * <p>The topics share the protocol's bytes in proportion to their partitions. The request and the start of the response take one
     * socket write each, and both count for the first topic. Kafka then needs two more writes for each partition with records: one
     * for the records, which it sends from the log, and one for the fields that follow them.
     *
     * @param protocolBytes the size of the request and the response, without the records
     * @param allPartitions the number of partitions in all topics of the response
     */
    Overhead shareOfOverhead(long protocolBytes, int allPartitions, boolean isFirstTopic) {
        long writes = 2L * partitionsWithRecords;
        if (isFirstTopic) {
            writes += Overhead.WRITES_PER_EXCHANGE;
        }
        return new Overhead(protocolBytes * partitions / allPartitions, writes);
    }
}
