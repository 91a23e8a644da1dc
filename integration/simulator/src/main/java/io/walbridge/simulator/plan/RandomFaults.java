// SPDX-License-Identifier: Apache-2.0
package io.walbridge.simulator.plan;

import io.walbridge.simulator.cluster.ClusterSpec;
import io.walbridge.simulator.cluster.Operator;
import io.walbridge.simulator.cluster.Settings;
import io.walbridge.simulator.fault.ConfigFaults;
import io.walbridge.simulator.fault.DiskFaults;
import io.walbridge.simulator.fault.Fault;
import io.walbridge.simulator.fault.FaultSequence;
import io.walbridge.simulator.fault.LeaderChanges;
import io.walbridge.simulator.fault.Outages;
import io.walbridge.simulator.fault.RelayFaults;
import io.walbridge.simulator.fault.TopicFaults;
import io.walbridge.simulator.storage.DaemonConstants;
import io.walbridge.simulator.storage.StorageHost;
import io.walbridge.simulator.workload.WorkloadSpec;
import org.apache.kafka.common.TopicPartition;

import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.function.Supplier;

/** Draws the faults of a plan. */
final class RandomFaults {
    /** A sequence ends once its pauses and faults add up to this. Restarts make it longer. */
    private static final Duration SEQUENCE_LENGTH = Duration.ofSeconds(11);

    /** The families of faults in one plan. An outage excuses stalls, so the profiles without outages check tighter bounds. */
    enum Profile {
        /** Only settings and routes change. */
        CONFIG,
        /** Settings change, and buckets, daemons and the agent's threads fail. */
        RELAY,
        /** The agent's threads are suspended, one after another. */
        THREADS,
        /** Only planned leader changes. */
        PLANNED,
        /** Topics are re-created, gain partitions and lose records, while routes change. */
        TOPICS,
        /** All faults. */
        ALL;

        private static final List<Profile> ROTATION = List.of(ALL, RELAY, CONFIG, ALL, THREADS, PLANNED, RELAY, TOPICS);

        /** Consecutive seeds cover all profiles. */
        static Profile of(long seed) {
            return ROTATION.get(Math.floorMod(seed, ROTATION.size()));
        }
    }

    private final Dice dice;
    private final ClusterSpec cluster;
    private final WorkloadSpec workload;
    /** The relayed topics that have a producer, and that are never deleted. */
    private final List<String> relayedTopics;

    RandomFaults(Dice dice, ClusterSpec cluster, WorkloadSpec workload) {
        this.dice = dice;
        this.cluster = cluster;
        this.workload = workload;
        relayedTopics = workload.producedTopics().stream()
                .filter(topic -> cluster.topic(topic).isRelayed() && !topic.equals(Topics.QUEUE)).toList();
    }

    List<FaultSequence> draw(Profile profile) {
        List<FaultSequence> sequences = new ArrayList<>(sequencesOf(profile));
        if (workload.producer(RandomWorkload.QUEUE_PRODUCER).isPresent()) {
            sequences.add(sequence(this::topicChange));
        }
        // The losses of a planned leader change are checked only if no other fault is near.
        if (hasSeveralDisks() && profile != Profile.PLANNED) {
            sequences.add(sequence(this::logMove));
        }
        return sequences;
    }

    private List<FaultSequence> sequencesOf(Profile profile) {
        return switch (profile) {
            case CONFIG -> List.of(sequence(this::routeChange), sequence(this::settingChange));
            case RELAY -> List.of(sequence(this::relayFault), sequence(this::settingChange));
            case THREADS -> List.of(sequence(this::suspension));
            case PLANNED -> List.of(sequence(this::plannedChange));
            case TOPICS -> List.of(sequence(this::routeChange));
            case ALL -> List.of(sequence(this::outage), sequence(this::relayFault),
                    sequence(() -> dice.oneIn(2) ? routeChange() : settingChange()));
        };
    }

    private FaultSequence sequence(Supplier<FaultSequence.Step> next) {
        List<FaultSequence.Step> steps = new ArrayList<>();
        Duration length = Duration.ZERO;
        while (length.compareTo(SEQUENCE_LENGTH) < 0) {
            FaultSequence.Step step = next.get();
            steps.add(step);
            length = length.plus(step.pause()).plus(step.duration());
            if (step.fault().impact().affectsReplicas()) {
                boolean waitsForFencing = step.fault() instanceof Outages.UncleanElection;
                length = length.plus(waitsForFencing ? cluster.sessionTimeout().multipliedBy(2) : cluster.sessionTimeout().dividedBy(3));
            }
        }
        return new FaultSequence(steps);
    }

    private FaultSequence.Step step(Fault fault, int maxMillis) {
        return new FaultSequence.Step(dice.millis(100, 2000), fault, dice.millis(maxMillis / 20, maxMillis));
    }

    /** Broker 1 leads most partitions at first, so its faults are the most interesting. */
    private int broker() {
        return dice.oneIn(3) ? 1 : dice.between(1, cluster.brokers().size());
    }

    private boolean hasSeveralDisks() {
        return cluster.broker(1).logDirectories() > 1;
    }

    private int brokerOrAll() {
        return dice.oneIn(4) ? Operator.ALL_BROKERS : broker();
    }

    private TopicPartition relayedPartition() {
        return dice.pickFrom(cluster.topic(dice.pickFrom(relayedTopics)).partitions());
    }

    private FaultSequence.Step routeChange() {
        if (cluster.storage().hasDaemon() && dice.oneIn(2)) {
            return daemonDecision();
        }
        Fault fault = dice.oneIn(2) ? new ConfigFaults.DisableRelay(brokerOrAll())
                : new ConfigFaults.DeselectTopic(dice.pickFrom(relayedTopics));
        return step(fault, dice.pick(800, 3000));
    }

    private FaultSequence.Step daemonDecision() {
        if (dice.oneIn(3)) {
            return step(new RelayFaults.SuspendRelay(brokerOrAll(), dice.pick(DaemonConstants.NAT_ROUTE, DaemonConstants.ROUTE_CHECK)), 3000);
        }
        return step(new RelayFaults.NearBreakEven(dice.pick(1, Operator.ALL_BROKERS)), 8000);
    }

    private FaultSequence.Step settingChange() {
        boolean hasBulk = workload.producer(RandomWorkload.BULK_PRODUCER).isPresent();
        String topic = hasBulk && !dice.oneIn(3) ? Topics.BULK : dice.pickFrom(relayedTopics);
        return switch (dice.between(1, 10)) {
            case 1, 2, 3 -> step(new ConfigFaults.SetTopicConfig(topic, "segment.bytes",
                    dice.pick(RandomCluster.SMALLEST_SEGMENT, RandomCluster.SMALLEST_SEGMENT, RandomCluster.DEFAULT_SEGMENT)), 0);
            case 4 -> step(new ConfigFaults.SetTopicConfig(topic, "segment.ms", dice.pick("300", "604800000")), 0);
            case 5 -> step(new ConfigFaults.SetBrokerConfig(Settings.FETCHERS, dice.pick("1", "2")), 0);
            case 6 -> step(new ConfigFaults.SetBrokerConfig(Settings.PIPELINING, dice.pick("false", "true", "true")), 0);
            case 7, 8 -> step(new ConfigFaults.ThrottleReplication(broker(), dice.pick(10_000L, 500_000L)), 4000);
            case 9 -> step(new ConfigFaults.ThrottleProducer(RandomWorkload.BULK_PRODUCER, dice.pick(700_000L, 1_500_000L)), 3000);
            default -> routeChange();
        };
    }

    private FaultSequence.Step relayFault() {
        return switch (dice.between(1, 9)) {
            case 1, 2 -> step(new RelayFaults.BucketFault(brokerOrAll(), StorageHost.Operation.READ,
                    dice.pick(StorageHost.BucketState.FAILING, StorageHost.BucketState.FLAKY, StorageHost.BucketState.HANGING,
                            StorageHost.BucketState.SLOW, StorageHost.BucketState.CORRUPTING)), 3000);
            case 3, 4 -> step(new RelayFaults.BucketFault(brokerOrAll(), StorageHost.Operation.WRITE,
                    dice.pick(StorageHost.BucketState.FAILING, StorageHost.BucketState.FLAKY, StorageHost.BucketState.HANGING,
                            StorageHost.BucketState.SLOW, StorageHost.BucketState.DECLINING)), 3000);
            case 5, 6 -> step(new RelayFaults.DaemonFault(brokerOrAll(),
                    dice.pick(StorageHost.ProcessState.EXITED, StorageHost.ProcessState.HUNG, StorageHost.ProcessState.STARVED)),
                    dice.pick(2000, 2000, 10_000));
            default -> step(new RelayFaults.SuspendAgentThread(broker(), RelayFaults.SuspendAgentThread.ANY_THREAD, dice.choice()), 6000);
        };
    }

    /** It outlasts the bound of its stall, so that a stall until the thread resumes is a violation. */
    private FaultSequence.Step suspension() {
        Fault fault = new RelayFaults.SuspendAgentThread(dice.oneIn(2) ? 1 : broker(), RelayFaults.SuspendAgentThread.ANY_THREAD,
                dice.choice());
        Duration duration = cluster.storage().withholdingLimit().multipliedBy(3).plus(dice.millis(1000, 2000));
        return new FaultSequence.Step(dice.millis(100, 1200), fault, duration);
    }

    /** These steps are further apart than others, because each excuses stalls for several seconds. */
    private FaultSequence.Step topicChange() {
        Fault fault = dice.pick(new TopicFaults.AddPartition(Topics.EVENTS), new TopicFaults.Recreate(Topics.QUEUE),
                new TopicFaults.DeleteRecords(new TopicPartition(Topics.QUEUE, 0)));
        return new FaultSequence.Step(dice.millis(500, 4500), fault, dice.millis(0, 300));
    }

    /** Moves are rare, because each is expensive to simulate: Kafka's thread spins until the controller has confirmed the move. */
    private FaultSequence.Step logMove() {
        TopicPartition partition = relayedPartition();
        List<Integer> replicas = cluster.topic(partition.topic()).replicasOf(partition.partition());
        int broker = dice.oneIn(2) ? replicas.get(0) : dice.pickFrom(replicas);
        return new FaultSequence.Step(dice.millis(1000, 8000), new DiskFaults.MoveLog(broker, partition), Duration.ofSeconds(1));
    }

    private FaultSequence.Step plannedChange() {
        if (dice.oneIn(2)) {
            return step(new LeaderChanges.Restart(broker()), 1000);
        }
        return step(new LeaderChanges.Election(dice.pickFrom(cluster.topic(Topics.EVENTS).partitions()), dice.choice(), true), 0);
    }

    private FaultSequence.Step outage() {
        TopicPartition pair = new TopicPartition(Topics.PAIR, 0);
        if (hasSeveralDisks() && dice.oneIn(4)) {
            return step(new DiskFaults.FailDisk(broker(), relayedPartition()), 3000);
        }
        if (dice.oneIn(8)) {
            return step(new Outages.CrashAll(broker()), 1000);
        }
        return switch (dice.between(1, 15)) {
            case 1 -> step(new Outages.Crash(broker()), 2000);
            case 2 -> step(new Outages.PowerLoss(broker(), dice.pick(100, 100_000)), 2000);
            case 3 -> step(new LeaderChanges.Restart(broker()), 2000);
            case 4, 5 -> step(new Outages.Pause(broker()), dice.pick(1000, 5000));
            case 6 -> step(new Outages.Isolate(broker()), 5000);
            case 7 -> step(new Outages.CutFollower(relayedPartition(), dice.choice()), 10_000);
            case 8 -> step(new Outages.ResetConnections(broker()), 0);
            case 9, 10 -> step(new LeaderChanges.Election(relayedPartition(), dice.choice(), false), 0);
            case 11, 12 -> step(new LeaderChanges.Reassignment(cluster.brokers().size() > 3 ? relayedPartition() : pair, dice.choice()), 1000);
            // The host stays away for long enough after the failover that a consumer who misses the failover is noticed.
            case 13, 14 -> new FaultSequence.Step(dice.millis(100, 2000), new Outages.Vanish(broker()),
                    cluster.sessionTimeout().plus(dice.millis(6000, 9000)));
            default -> step(new Outages.UncleanElection(pair), 1000);
        };
    }
}
