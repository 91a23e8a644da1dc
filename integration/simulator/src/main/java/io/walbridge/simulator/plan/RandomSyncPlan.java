// SPDX-License-Identifier: Apache-2.0
package io.walbridge.simulator.plan;

import io.walbridge.simulator.cluster.Operator;
import io.walbridge.simulator.cluster.Settings;
import io.walbridge.simulator.cluster.Zone;
import io.walbridge.simulator.fault.DiskFaults;
import io.walbridge.simulator.fault.Fault;
import io.walbridge.simulator.fault.LeaderChanges;
import io.walbridge.simulator.fault.Outages;
import io.walbridge.simulator.fault.RelayFaults;
import io.walbridge.simulator.fault.SyncFaults;
import io.walbridge.simulator.fault.SyncFaults.Failure;
import io.walbridge.simulator.storage.StorageHost;
import io.walbridge.simulator.storage.StorageKind;
import io.walbridge.simulator.workload.ConsumerSpec;
import io.walbridge.simulator.workload.ProducerSpec;
import org.apache.kafka.common.TopicPartition;

import java.time.Duration;
import java.util.ArrayList;
import java.util.Collections;
import java.util.List;
import java.util.Map;
import java.util.stream.Stream;

/**
 * Draws the plan of a seed with the synchronous backup. Four sequences overlap: failures of hosts, an operator's changes, changes of
 * the selection, and failures of what a broker depends on. The cluster and the traffic are small, so that a seed takes little CPU time.
 */
final class RandomSyncPlan {
    static final String PREFIX = "sync-";
    static final String TOPIC = "orders";

    /** A second topic, whose sections share frames with those of the first. It never expires. */
    private static final String OTHER_TOPIC = "payments";
    /** It is never selected, and shares requests with the other topics. */
    private static final String UNSELECTED_TOPIC = "clicks";
    private static final int MAX_RECORD_BYTES = 200;
    private static final int HOST_FAULTS = 3;
    private static final int OPERATIONS = 4;
    private static final int SELECTIONS = 3;
    private static final int DEPENDENCY_FAULTS = 5;

    private final Dice dice;
    private final PlanBuilder plan;
    private final boolean hasSeveralDisks;
    private final boolean expires;
    private final int partitionCount;
    private final boolean hasBacklog;

    private RandomSyncPlan(long seed) {
        dice = new Dice(seed);
        plan = newPlan(PREFIX + seed).summary("synchronous backup");
        hasSeveralDisks = dice.oneIn(4);
        expires = dice.oneIn(2);
        partitionCount = dice.between(2, 3);
        hasBacklog = dice.oneIn(2);
    }

    static Plan draw(long seed) {
        RandomSyncPlan random = new RandomSyncPlan(seed);
        random.drawCluster();
        random.drawClients();
        random.drawHostFaults();
        random.plan.concurrently();
        random.drawOperations();
        random.plan.concurrently();
        random.drawSelections();
        random.plan.concurrently();
        random.drawDependencyFaults();
        return random.plan.build();
    }

    /** Returns a plan that selects no topic yet, with short timeouts for elections and retention. */
    static PlanBuilder newPlan(String name) {
        return new PlanBuilder(name, StorageKind.EXPRESS)
                .brokerProperty(Settings.SYNC_TOPICS, "")
                .brokerProperty(Settings.RELAY_ENABLE, "false")
                .brokerProperty(Settings.SESSION_TIMEOUT_MS, "1500")
                .brokerProperty(Settings.MAX_LAG_MS, "3000")
                .brokerProperty("log.initial.task.delay.ms", "0")
                .brokerProperty("log.retention.check.interval.ms", "500");
    }

    private static ProducerSpec producer(String name, String topic, boolean isAcksAll, ProducerSpec.Style style, Duration meanPause) {
        return new ProducerSpec(name, Zone.A, topic, isAcksAll, style, meanPause, 3, MAX_RECORD_BYTES).withShortTimeout();
    }

    private void drawCluster() {
        plan.logDirectories(hasSeveralDisks ? 2 : 1);
        boolean isRelayed = dice.oneIn(3);
        plan.brokerProperty(Settings.RELAY_ENABLE, Boolean.toString(isRelayed));
        plan.brokerProperty(Settings.SELECTOR_ENABLE, Boolean.toString(dice.oneIn(2)));
        if (dice.oneIn(2)) { // A deselected topic then continues with the asynchronous backup.
            plan.brokerProperty("walbridge.backup.topics", TOPIC + "," + OTHER_TOPIC);
        }
        for (String topic : List.of(TOPIC, OTHER_TOPIC, UNSELECTED_TOPIC)) {
            int partitions = topic.equals(TOPIC) ? partitionCount : 1;
            int factor = drawReplicationFactor();
            plan.partitionedTopic(topic, isRelayed, Stream.generate(() -> drawReplicas(factor)).limit(partitions).toList());
            plan.topicConfigs(Map.of("min.insync.replicas", "1"));
            if (dice.oneIn(3)) {
                plan.topicConfigs(Map.of("segment.ms", "3000"));
            }
        }
    }

    private int drawReplicationFactor() {
        return dice.pick(1, 1, 2, 2, 3);
    }

    private List<Integer> drawReplicas(int factor) {
        List<Integer> brokers = new ArrayList<>(dice.pick(List.of(1, 2, 3), List.of(3, 2, 1)));
        Collections.rotate(brokers, dice.between(0, 2));
        return List.copyOf(brokers.subList(0, factor));
    }

    /**
     * A topic has several producers, so that one can write to an old leader while another writes to the new leader. None has
     * transactions, because Kafka 4.3 and 4.4 drop the markers of a leaderless partition (KAFKA-20734).
     */
    private void drawClients() {
        plan.producer(producer("pipelined", TOPIC, true, ProducerSpec.Style.PIPELINED, dice.millis(150, 400)));
        plan.producer(producer("synchronous", drawTopic(), true, ProducerSpec.Style.SYNCHRONOUS, dice.millis(300, 1500)));
        if (dice.oneIn(3)) {
            plan.producer(producer("acks-one", drawTopic(), false, ProducerSpec.Style.PIPELINED, dice.millis(200, 600)));
        }
        List<String> topics = List.of(TOPIC, OTHER_TOPIC, UNSELECTED_TOPIC);
        if (hasBacklog) {
            List<String> backlogTopics = dice.pick(List.of(TOPIC), List.of(TOPIC, UNSELECTED_TOPIC), topics);
            ProducerSpec backlogged = ProducerSpec.backlogged(Zone.A, backlogTopics, Plan.BACKLOG_LINGER);
            plan.producer(dice.oneIn(2) ? backlogged : backlogged.withShortTimeout());
        }
        plan.consumer(new ConsumerSpec("consumer", Zone.B, "", topics, dice.oneIn(2), dice.millis(50, 300)));
    }

    private String drawTopic() {
        return dice.pick(TOPIC, OTHER_TOPIC);
    }

    private TopicPartition drawPartition() {
        return dice.oneIn(4) ? new TopicPartition(OTHER_TOPIC, 0) : new TopicPartition(TOPIC, dice.between(0, partitionCount - 1));
    }

    /** After a short pause, a failure hits the recovery from the previous one. */
    private void drawHostFaults() {
        for (int i = 0; i < HOST_FAULTS; i++) {
            Duration pause = dice.pick(dice.millis(0, 600), dice.millis(600, 3000));
            Failure failure = dice.pick(Failure.SHUTDOWN, Failure.CRASH, Failure.CRASH, Failure.FREEZE, Failure.ZOMBIE, Failure.FENCED);
            boolean staysAlive = failure == Failure.FREEZE || failure == Failure.ZOMBIE;
            Duration duration = staysAlive ? dice.millis(2200, 6000) : dice.millis(0, 3000);
            if (failure == Failure.CRASH && dice.oneIn(4)) {
                plan.fault(pause, new Outages.CrashAll(dice.between(1, 3)), duration);
            } else {
                plan.fault(pause, new SyncFaults.LeaderFailure(drawPartition(), failure), duration);
            }
        }
    }

    private void drawOperations() {
        for (int i = 0; i < OPERATIONS; i++) {
            List<Fault> candidates = new ArrayList<>();
            candidates.add(new SyncFaults.Reassign(drawPartition(), drawReplicas(drawReplicationFactor())));
            candidates.add(new SyncFaults.Reassign(drawPartition(), drawReplicas(drawReplicationFactor())));
            candidates.add(new LeaderChanges.Election(drawPartition(), dice.choice(), false));
            candidates.add(new Outages.ResetConnections(dice.between(1, 3)));
            if (hasSeveralDisks) {
                candidates.addAll(Collections.nCopies(2, new DiskFaults.MoveLog(dice.between(1, 3), drawPartition())));
            }
            if (expires) {
                candidates.addAll(Collections.nCopies(2, new SyncFaults.Expiry(TOPIC)));
            }
            plan.fault(dice.millis(0, 5000), dice.pickFrom(candidates), dice.millis(500, 4000));
        }
    }

    /** Both topics exist before they are selected, and are selected in the end. */
    private void drawSelections() {
        List<String> both = List.of(TOPIC, OTHER_TOPIC);
        plan.fault(Duration.ZERO, new SyncFaults.Select(both), Duration.ZERO);
        for (int i = 0; i < SELECTIONS; i++) {
            List<String> topics = dice.pickFrom(List.of(both, both, List.of(TOPIC), List.of(OTHER_TOPIC), List.of()));
            plan.fault(dice.millis(0, 5000), new SyncFaults.Select(topics), Duration.ZERO);
        }
        plan.fault(dice.millis(0, 2000), new SyncFaults.Select(both), Duration.ZERO);
    }

    private void drawDependencyFaults() {
        for (int i = 0; i < DEPENDENCY_FAULTS; i++) {
            int broker = dice.pick(Operator.ALL_BROKERS, dice.between(1, 3));
            Fault bucketFault = new RelayFaults.BucketFault(broker, dice.pick(StorageHost.Operation.values()),
                    dice.pick(StorageHost.BucketState.FAILING, StorageHost.BucketState.FLAKY, StorageHost.BucketState.SLOW));
            Fault daemonFault = new RelayFaults.DaemonFault(broker, dice.pick(StorageHost.ProcessState.EXITED, StorageHost.ProcessState.HUNG));
            Fault metadataFault = new SyncFaults.StaleMetadata(dice.between(1, 3));
            // A long fault outlasts several of the producers' request timeouts.
            Duration duration = dice.oneIn(DEPENDENCY_FAULTS) ? dice.millis(4000, 7000) : dice.millis(300, 3000);
            plan.fault(dice.millis(0, 2500), dice.pick(bucketFault, bucketFault, bucketFault, daemonFault, metadataFault), duration);
        }
    }
}
