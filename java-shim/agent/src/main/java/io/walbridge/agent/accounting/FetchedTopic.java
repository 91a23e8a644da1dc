// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.accounting;

import org.apache.kafka.common.Uuid;

import java.util.List;

/** Sums the partitions of one topic in a Fetch or ShareFetch response. Partitions with an error are left out. */
final class FetchedTopic {
    final Uuid id;
    final String name;
    int partitions;
    int partitionsWithRecords;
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
     * Returns this topic's part of the overhead of a request and its response. The bytes are divided by partitions. The
     * request and the start of the response take one write each, which count for the first topic. Kafka then writes each
     * partition's records from the log, and the fields that follow them, separately.
     */
    Overhead share(long protocolBytes, int allPartitions, List<FetchedTopic> all) {
        long writes = (all.get(0) == this ? 2 : 0) + 2L * partitionsWithRecords;
        return new Overhead(protocolBytes * partitions / allPartitions, writes);
    }
}
