// SPDX-License-Identifier: Apache-2.0
package io.walbridge.simulator.plan;

import io.walbridge.simulator.cluster.ClusterSpec;
import io.walbridge.simulator.cluster.Settings;
import io.walbridge.simulator.fault.ConfigFaults;
import io.walbridge.simulator.fault.Fault;
import io.walbridge.simulator.fault.FaultSequence;
import io.walbridge.simulator.workload.ConsumerSpec;
import io.walbridge.simulator.workload.ProducerSpec;
import io.walbridge.simulator.workload.WorkloadSpec;

import java.time.Duration;
import java.util.List;

/**
 * Everything that a simulation does. With the Kafka version and the agent, it determines the trace.
 *
 * @param name the seed or the name of the scenario
 * @param summary a few words for the report
 * @param seed seeds the scheduler and the clients
 */
public record Plan(String name, String summary, long seed, ClusterSpec cluster, WorkloadSpec workload, List<FaultSequence> faults) {
    /** The summary of a plan that is not random. */
    static final String SCENARIO = "scenario";
    /** It starts the name of a plan whose buckets can seal. */
    static final String SEALED_PREFIX = "sealed-";
    /** With a longer combine.linger, a backlog needs fewer requests a second, and so less CPU time. */
    static final Duration BACKLOG_LINGER = Duration.ofMillis(100);
    private static final Duration DEFAULT_LINGER = Duration.ofMillis(25);

    public boolean isScenario() {
        return summary.equals(SCENARIO);
    }

    public List<Fault> allFaults() {
        return faults.stream().flatMap(sequence -> sequence.steps().stream()).map(FaultSequence.Step::fault).toList();
    }

    /** Whether it runs the synchronous backup. Such a plan has its own checks. */
    public boolean hasSyncBackup() {
        return cluster.broker(1).properties().containsKey(Settings.SYNC_TOPICS);
    }

    /** Whether it runs the backup of a compacted topic, which has its own checks too. */
    public boolean hasTableBackup() {
        return name.startsWith(RandomTablePlan.PREFIX);
    }

    public boolean hasBackup() {
        return hasSyncBackup() || hasTableBackup();
    }

    /** Whether the backup's buckets can seal, like those of GCS Rapid. */
    public boolean hasSealingBuckets() {
        return name.startsWith(SEALED_PREFIX);
    }

    /** Returns the daemons' combine.linger, the minimum interval between the writes of the synchronous backup. */
    public Duration backupLinger() {
        boolean hasBacklog = workload.producers().stream().anyMatch(producer -> producer.style() == ProducerSpec.Style.BACKLOGGED);
        return hasBacklog ? BACKLOG_LINGER : DEFAULT_LINGER;
    }

    Plan withSealingBuckets() {
        return new Plan(SEALED_PREFIX + name, summary, seed, cluster, workload, faults);
    }

    /** Whether a fault can change leaders or an ISR. */
    public boolean affectsReplicas() {
        return allFaults().stream().anyMatch(fault -> fault.impact().affectsReplicas());
    }

    /** Whether a fault makes Kafka lose or delete committed records of the topic. */
    public boolean losesCommittedRecords(String topic) {
        return allFaults().stream().anyMatch(fault -> fault.losesCommittedRecords(topic));
    }

    /** Whether a client is a consumer that the replica selector may direct to a follower. */
    public boolean mayRedirect(String client) {
        boolean hasSelector = "true".equals(cluster.broker(1).properties().get(Settings.SELECTOR_ENABLE));
        return hasSelector && !client.equals(ConsumerSpec.CONTROL) && workload.consumer(client).isPresent();
    }

    /** Whether a client is a consumer that opts in to redirects with its rack, in a zone where a broker lacks the agent. */
    public boolean mayReadFromStockFollower(String client) {
        String rack = workload.consumer(client).map(ConsumerSpec::rack).orElse("");
        return cluster.brokers().stream().anyMatch(broker -> !broker.hasAgent() && broker.zone().rack().equals(rack));
    }

    /** Returns this plan as its users would run it on stock Kafka, with KIP-392 and a rack in each consumer. */
    public Plan withRackAwareSelector() {
        ClusterSpec rackAware = cluster.with("replica.selector.class", "org.apache.kafka.common.replica.RackAwareReplicaSelector");
        List<ConsumerSpec> consumers = workload.consumers().stream().map(ConsumerSpec::withRack).toList();
        return new Plan(name, summary, seed, rackAware, new WorkloadSpec(workload.producers(), consumers), faults);
    }

    public Plan withoutSelector() {
        return new Plan(name, summary, seed, cluster.with(Settings.SELECTOR_ENABLE, "false"), workload, faults);
    }

    /** Whether a broker has produce pipelining disabled at any time. */
    public boolean disablesPipelining() {
        return cluster.brokers().stream().anyMatch(broker -> "false".equals(broker.properties().get(Settings.PIPELINING)))
                || allFaults().contains(new ConfigFaults.SetBrokerConfig(Settings.PIPELINING, "false"));
    }
}
