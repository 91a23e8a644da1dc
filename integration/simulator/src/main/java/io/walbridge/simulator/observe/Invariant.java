// SPDX-License-Identifier: Apache-2.0
package io.walbridge.simulator.observe;

/** What a simulation checks. */
public enum Invariant {
    NO_CRASH("no thread or process crashes, and the agent logs no error"),
    IDENTICAL_REPLICAS("all replicas of a partition have the same bytes, unless it is compacted"),
    DURABILITY("an acks=all record stays at its acknowledged offset, once and in order"),
    SYNC_QUORUM("a quorum of buckets has a record of a synchronous topic before it is acknowledged with acks=all, or consumed"),
    SYNC_EXPORT("any quorum of buckets yields such a record at its offset until it expires, and a later log end offset for good"),
    ATOMICITY("the log has the outcome of each transaction that its producer saw"),
    CONSUMER_VIEW("a consumer receives exactly the committed records, in order"),
    WATERMARK("no high watermark of a replica or in a Fetch response exceeds the committed offset"),
    COMPACTION("the replicas and consumers of a compacted topic end with the table that its producer wrote"),
    COPIES("the backup of a compacted topic always gives the table that a read_committed consumer had at its end"),
    PROTOCOL("responses are in order, and only followers receive tags or pointers"),
    ROUTING("pointers are sent only for relayed topics, across zones, and while the relay is enabled"),
    ACCOUNTING("the agents' counters equal the bytes that the network and the storage carried"),
    THROTTLING("the replication quotas of leaders and followers count relayed records at their real size"),
    SAVING("without a fault, the relay carries most bytes and followers do not fall back"),
    FALLBACK("a follower stops using the relay in time after each lasting fault of a daemon or of the buckets"),
    BOUNDED_COST("during a fault of two minutes or more, the relay costs at most 10 % more than direct replication"),
    BOUNDED_STALLS("no client stalls for longer than its bound, unless it does on stock Kafka"),
    LOCAL_READS("no consumer stalls much longer than one on the leader, unless its zone's broker is frozen or unreachable"),
    HARMLESS_REDIRECTS("no redirect makes a consumer stall for 5 s longer than with Kafka's RackAwareReplicaSelector"),
    SELECTOR_COST("without a fault, consumers read in their zone, at most 6 ms later at p50 and 25 ms at p99, with at most 2.5 times the fetches"),
    FULL_ISR("only a broker's or the network's fault shrinks the ISR, unless it shrinks on stock Kafka"),
    BOUNDED_LOSS("a planned leader change loses no more acks=1 records than on stock Kafka"),
    FAULTS_MATCH("each fault of a scenario affects a thread or a request, so that the scenario still reaches its case"),
    NO_AFTERMATH("some time after a fault, a steady load has its earlier throughput, latency, relayed share and local reads"),
    RECOVERY("replicas and clients catch up after the faults, unless they do not on stock Kafka");

    private final String statement;

    Invariant(String statement) {
        this.statement = statement;
    }

    public String statement() {
        return statement;
    }
}
