// SPDX-License-Identifier: Apache-2.0
package io.walbridge.simulator.plan;

import io.walbridge.simulator.cluster.Settings;
import io.walbridge.simulator.cluster.Zone;
import io.walbridge.simulator.fault.LeaderChanges;
import io.walbridge.simulator.fault.Outages;
import io.walbridge.simulator.fault.SelectorFaults;
import io.walbridge.simulator.storage.StorageKind;
import io.walbridge.simulator.workload.ConsumerSpec;
import io.walbridge.simulator.workload.ProducerSpec;
import org.apache.kafka.common.TopicPartition;

import java.time.Duration;
import java.util.ArrayList;
import java.util.List;

/** The scenarios of the replica selector. */
public final class SelectorScenarios {
    private static final String TOPIC = "events";
    private static final TopicPartition PARTITION = new TopicPartition(TOPIC, 0);
    private static final int RECORD_BYTES = 2000;
    /** Consumers return to a follower once it has been healthy for ten seconds. */
    private static final Duration RETURN_TIME = Duration.ofSeconds(15);

    private SelectorScenarios() {}

    static List<Plan> all() {
        List<Plan> plans = new ArrayList<>(costs());
        plans.addAll(List.of(idle(), withoutLocalConsumers(), stalledFollower(), partitionedFollower(), elections(),
                leaderVanishes(), followerWithoutAgent(), unreachableFollower(), compactedReplay(), uncommitted()));
        return plans;
    }

    /** Returns the plans without faults that measure the added latency and fetches. */
    public static List<Plan> costs() {
        Duration longestInterval = StorageKind.EXPRESS.duration("interval.max");
        Duration shortestInterval = StorageKind.EXPRESS.duration("interval.min");
        return List.of(
                arrivalCost("sparse-records", ProducerSpec.Style.EVEN, Duration.ofMillis(125), 1, Duration.ofSeconds(50)),
                evenRecords(),
                arrivalCost("bursty-records", ProducerSpec.Style.PIPELINED, Duration.ofMillis(300), 30, Duration.ofSeconds(20)),
                directCost("selector-direct-500", 500, Duration.ofSeconds(2)),
                relayedCost("selector-relayed-30", 30, longestInterval, Duration.ofSeconds(8)),
                relayedCost("selector-relayed-500", 500, longestInterval, Duration.ofSeconds(2)),
                relayedCost("selector-relayed-500-short-interval", 500, shortestInterval, Duration.ofSeconds(2)));
    }

    /**
     * A direct and a relayed topic receive groups of records with pauses. A limit on the extra fetches used to run out after some
     * hundred records, and the consumers then waited for the next group.
     */
    private static Plan arrivalCost(String name, ProducerSpec.Style style, Duration pause, int maxGroupSize, Duration length) {
        return withConsumers(selectorPlan(name), List.of("direct", "relayed"))
                .topic("direct", false)
                .topic("relayed", true)
                .producer(new ProducerSpec("direct-producer", Zone.A, "direct", true, style, pause, maxGroupSize, RECORD_BYTES))
                .producer(new ProducerSpec("relayed-producer", Zone.A, "relayed", true, style, pause, maxGroupSize, RECORD_BYTES))
                .fault(Duration.ZERO, new SelectorFaults.PinUploadInterval(StorageKind.EXPRESS.duration("interval.max")), Duration.ofMillis(100))
                .fault(Duration.ZERO, new SelectorFaults.MeasureCost(), length)
                .build();
    }

    /** It has no relayed topic, because a direct fetcher polls more often while its relayed twin is busy. */
    private static Plan evenRecords() {
        return withConsumers(selectorPlan("even-records"), List.of(TOPIC))
                .topic(TOPIC, false)
                .producer(new ProducerSpec("producer", Zone.A, TOPIC, true, ProducerSpec.Style.EVEN, Duration.ofMillis(33), 1, RECORD_BYTES))
                .fault(Duration.ZERO, new SelectorFaults.MeasureCost(), Duration.ofSeconds(15))
                .build();
    }

    private static Plan directCost(String name, int rate, Duration length) {
        return withConsumers(selectorPlan(name), List.of(TOPIC))
                .topic(TOPIC, false)
                .producer(producer(TOPIC, true, rate))
                .fault(Duration.ZERO, new SelectorFaults.MeasureCost(), length)
                .build();
    }

    private static Plan relayedCost(String name, int rate, Duration uploadInterval, Duration length) {
        return withConsumers(selectorPlan(name), List.of(TOPIC))
                .topic(TOPIC, true)
                .producer(producer(TOPIC, true, rate))
                .fault(Duration.ZERO, new SelectorFaults.PinUploadInterval(uploadInterval), Duration.ofMillis(100))
                .fault(Duration.ZERO, new SelectorFaults.MeasureCost(), length)
                .build();
    }

    private static Plan idle() {
        return withConsumers(selectorPlan("selector-idle"), List.of(TOPIC))
                .topic(TOPIC, false)
                .fault(Duration.ZERO, new SelectorFaults.MeasureCost(), Duration.ofSeconds(5))
                .build();
    }

    private static Plan withoutLocalConsumers() {
        return selectorPlan("selector-unused")
                .topic(TOPIC, false)
                .producer(producer(TOPIC, true, 30))
                .consumer(ConsumerSpec.control(List.of(TOPIC), Duration.ZERO))
                .fault(Duration.ZERO, new SelectorFaults.MeasureCost(), Duration.ofSeconds(5))
                .build();
    }

    /** A follower is cut off from its leader. Its consumers got no records until it recovered, or their lease expired. */
    private static Plan stalledFollower() {
        return withConsumers(selectorPlan("selector-stalled-follower"), List.of(TOPIC))
                .brokerProperty(Settings.MAX_LAG_MS, "5000")
                .topic(TOPIC, false)
                .producer(producer(TOPIC, true, 10))
                .fault(Duration.ZERO, new Outages.CutFollower(PARTITION, 0), Duration.ofSeconds(20))
                .fault(RETURN_TIME, new SelectorFaults.MeasureCost(), Duration.ofSeconds(3))
                .build();
    }

    /** A follower is cut off from the controller too, so its own metadata keeps it in the ISR. It must still send its consumers back. */
    private static Plan partitionedFollower() {
        return withConsumers(selectorPlan("selector-partitioned-follower"), List.of(TOPIC))
                .topic(TOPIC, false)
                .producer(producer(TOPIC, true, 5))
                .fault(Duration.ZERO, new Outages.CutFromCluster(3), Duration.ofSeconds(16))
                .build();
    }

    /**
     * Followers of relayed topics have uncommitted records and open transactions while their leaders change, cleanly and
     * uncleanly. The pauses let the consumers return to the followers.
     */
    private static Plan elections() {
        List<String> topics = List.of(TOPIC, Topics.PAIR, Topics.RELAYED_TRANSACTIONS);
        return withConsumers(selectorPlan("selector-elections"), topics)
                .topic(TOPIC, true)
                .topic(Topics.RELAYED_TRANSACTIONS, true)
                .topic(Topics.PAIR, true, List.of(1, 2))
                .producer(producer(TOPIC, false, 25))
                .producer(producer(Topics.PAIR, false, 15))
                .producer(new ProducerSpec("ledger-producer", Zone.B, Topics.RELAYED_TRANSACTIONS, true, ProducerSpec.Style.TRANSACTIONAL,
                        Duration.ofMillis(200), 3, RECORD_BYTES))
                .fault(Duration.ZERO, new LeaderChanges.Election(PARTITION, 0, false), Duration.ZERO)
                .fault(Duration.ofSeconds(3), new Outages.UncleanElection(new TopicPartition(Topics.PAIR, 0)), Duration.ofSeconds(1))
                .fault(RETURN_TIME, new Outages.CrashLeader(new TopicPartition(Topics.RELAYED_TRANSACTIONS, 0)), Duration.ofSeconds(1))
                .build();
    }

    /**
     * The leader's host vanishes. Its followers sent their consumers back to it before the failover, and the consumers then waited
     * for their request timeout.
     */
    private static Plan leaderVanishes() {
        return withConsumers(selectorPlan("leader-vanishes"), List.of(TOPIC))
                .brokerProperties(Settings.DEFAULT_TIMEOUTS)
                .topic(TOPIC, false)
                .producer(producer(TOPIC, true, 5).withShortTimeout())
                .fault(Duration.ofSeconds(1), new Outages.Vanish(1), Duration.ofSeconds(22))
                .build();
    }

    /**
     * A consumer without a rack was redirected to a follower without the agent. It received each record up to a long poll late, and
     * none while that follower was cut off.
     */
    private static Plan followerWithoutAgent() {
        return withConsumers(selectorPlan("follower-without-agent"), List.of(TOPIC))
                .withoutAgent(2)
                .brokerProperty(Settings.MAX_LAG_MS, "3000")
                .topic(TOPIC, false)
                .producer(producer(TOPIC, true, 2))
                .fault(Duration.ofSeconds(3), new Outages.CutFollower(PARTITION, 0), Duration.ofSeconds(18))
                .build();
    }

    /** Consumers cannot connect to their followers. They starve unless the leader notices that, and serves them itself. */
    private static Plan unreachableFollower() {
        List<String> topics = List.of(TOPIC);
        return selectorPlan("unreachable-follower")
                .topic(TOPIC, false)
                .producer(producer(TOPIC, true, 5))
                .consumer(new ConsumerSpec("consumer-b", Zone.B, "", topics, false, Duration.ZERO, ConsumerSpec.Style.FIREWALLED))
                .consumer(new ConsumerSpec("consumer-c", Zone.C, Zone.C.rack(), topics, false, Duration.ZERO, ConsumerSpec.Style.FIREWALLED))
                .fault(Duration.ZERO, new SelectorFaults.Idle(), Duration.ofSeconds(20))
                .build();
    }

    /**
     * Only the followers compact a topic. A replay read old values from the leader, and was then redirected to a follower that had
     * removed their tombstones, so deleted keys came back.
     */
    private static Plan compactedReplay() {
        return selectorPlan("compacted-replay")
                .brokerProperty(Settings.CLEANER_BACKOFF_MS, CompactedTable.PROMPT_CLEANER)
                .brokerProperty(1, Settings.CLEANER_BACKOFF_MS, CompactedTable.BUSY_CLEANER)
                .topic(Topics.TABLE, false)
                .topicConfigs(CompactedTable.CONFIGS)
                .producer(CompactedTable.producer(Zone.A))
                .consumer(CompactedTable.replayer(Zone.B, ""))
                .fault(Duration.ZERO, new SelectorFaults.Idle(), Duration.ofSeconds(11))
                .build();
    }

    /**
     * Broker 3, which has a consumer, overtakes broker 2. Then the leader crashes, and broker 2 is elected. With a premature high
     * watermark, the consumer would receive records that the new leader replaces. The small fetches leave broker 3 a backlog.
     */
    private static Plan uncommitted() {
        return withConsumers(selectorPlan("uncommitted"), List.of(TOPIC))
                .brokerProperty("replica.fetch.max.bytes", "3000")
                .topic(TOPIC, false)
                .producer(producer(TOPIC, false, 20))
                .fault(Duration.ofMillis(500), new Outages.CutFollower(PARTITION, 1), Duration.ofMillis(600))
                .concurrently()
                .fault(Duration.ofMillis(800), new Outages.CutFollower(PARTITION, 0), Duration.ofSeconds(5))
                .concurrently()
                .fault(Duration.ofMillis(1600), new Outages.Crash(1), Duration.ofSeconds(5))
                .build();
    }

    private static PlanBuilder selectorPlan(String name) {
        return new PlanBuilder(name, StorageKind.EXPRESS).brokerProperty(Settings.SELECTOR_ENABLE, "true");
    }

    /** Adds the control, and a consumer in the zone of each follower, of which one sends a rack and one is read_committed. */
    private static PlanBuilder withConsumers(PlanBuilder plan, List<String> topics) {
        return plan.consumer(ConsumerSpec.control(topics, Duration.ZERO))
                .consumer(new ConsumerSpec("consumer-b", Zone.B, "", topics, true, Duration.ZERO))
                .consumer(new ConsumerSpec("consumer-c", Zone.C, Zone.C.rack(), topics, false, Duration.ZERO));
    }

    private static ProducerSpec producer(String topic, boolean isAcksAll, int rate) {
        return new ProducerSpec(topic + "-producer", Zone.A, topic, isAcksAll, ProducerSpec.Style.PIPELINED,
                Duration.ofSeconds(1).dividedBy(rate), 1, RECORD_BYTES);
    }
}
