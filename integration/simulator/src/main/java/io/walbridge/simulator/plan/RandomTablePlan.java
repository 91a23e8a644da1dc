// SPDX-License-Identifier: Apache-2.0
package io.walbridge.simulator.plan;

import io.walbridge.simulator.cluster.Operator;
import io.walbridge.simulator.cluster.Settings;
import io.walbridge.simulator.cluster.Zone;
import io.walbridge.simulator.fault.DiskFaults;
import io.walbridge.simulator.fault.Fault;
import io.walbridge.simulator.fault.LeaderChanges;
import io.walbridge.simulator.fault.RelayFaults;
import io.walbridge.simulator.fault.SyncFaults;
import io.walbridge.simulator.fault.SyncFaults.Failure;
import io.walbridge.simulator.storage.StorageHost;
import io.walbridge.simulator.storage.StorageKind;
import io.walbridge.simulator.workload.ProducerSpec;
import org.apache.kafka.common.TopicPartition;

import java.util.List;
import java.util.Map;

/**
 * Draws the plan of a seed with the backup of a compacted topic. Kafka's cleaner removes a tombstone or a marker about a second after
 * it was written, which is faster than a disturbed copy. Leader changes start copies, while the daemons and the buckets fail.
 * New replicas fetch the cleaned log, and lead. Every third table is synchronous.
 */
final class RandomTablePlan {
    static final String PREFIX = "table-";

    private static final int PARTITIONS = 2;
    private static final int LEADER_CHANGES = 5;
    private static final int DEPENDENCY_FAULTS = 8;

    private final Dice dice;
    private final PlanBuilder plan;
    private final boolean hasSeveralDisks;
    private final boolean isSynchronous;

    private RandomTablePlan(long seed) {
        dice = new Dice(seed);
        hasSeveralDisks = dice.oneIn(4);
        isSynchronous = seed % 3 == 0;
        plan = new PlanBuilder(PREFIX + seed, StorageKind.EXPRESS).summary((isSynchronous ? "synchronous " : "") + "backup of a compacted topic");
    }

    static Plan draw(long seed) {
        RandomTablePlan random = new RandomTablePlan(seed);
        random.drawCluster();
        random.drawLeaderChanges();
        random.plan.concurrently();
        random.drawDependencyFaults();
        return random.plan.build();
    }

    /** Every replica must be in sync. One that missed a tombstone would keep its key, and Kafka itself would have no single table. */
    private void drawCluster() {
        plan.logDirectories(hasSeveralDisks ? 2 : 1)
                .brokerProperty(isSynchronous ? Settings.SYNC_TOPICS : "walbridge.backup.topics", Topics.TABLE)
                .brokerProperty(Settings.RELAY_ENABLE, "false")
                .brokerProperty(Settings.SESSION_TIMEOUT_MS, "1500")
                .brokerProperty(Settings.CLEANER_BACKOFF_MS, dice.pick("100", "300"))
                .partitionedTopic(Topics.TABLE, false, List.of(List.of(1, 2), List.of(2, 3)))
                .topicConfigs(CompactedTable.CONFIGS)
                .topicConfigs(Map.of("min.insync.replicas", "2", "segment.ms", dice.pick("200", "600"), "delete.retention.ms", dice.pick("0", "200")))
                .producer(producer("plain", ProducerSpec.Style.PIPELINED))
                .producer(producer("transactional", ProducerSpec.Style.TRANSACTIONAL));
    }

    private ProducerSpec producer(String name, ProducerSpec.Style style) {
        return new ProducerSpec(name, Zone.A, Topics.TABLE, true, style, dice.millis(100, 300), 3, 100).withShortTimeout();
    }

    private void drawLeaderChanges() {
        for (int i = 0; i < LEADER_CHANGES; i++) {
            TopicPartition partition = new TopicPartition(Topics.TABLE, dice.between(0, PARTITIONS - 1));
            Fault election = new LeaderChanges.Election(partition, dice.choice(), false);
            Fault restart = new SyncFaults.LeaderFailure(partition, dice.pick(Failure.SHUTDOWN, Failure.CRASH));
            Fault move = hasSeveralDisks ? new DiskFaults.MoveLog(2, partition) : election;
            Fault newReplica = new LeaderChanges.Reassignment(partition, dice.choice());
            plan.fault(dice.millis(1000, 7000), dice.pick(election, election, move, restart, newReplica, newReplica), dice.millis(0, 1500));
        }
    }

    private void drawDependencyFaults() {
        for (int i = 0; i < DEPENDENCY_FAULTS; i++) {
            int broker = dice.pick(Operator.ALL_BROKERS, Operator.ALL_BROKERS, dice.between(1, 3));
            Fault bucketFault = new RelayFaults.BucketFault(broker, StorageHost.Operation.WRITE,
                    dice.pick(StorageHost.BucketState.FAILING, StorageHost.BucketState.FLAKY, StorageHost.BucketState.SLOW));
            Fault daemonFault = new RelayFaults.DaemonFault(broker, dice.pick(StorageHost.ProcessState.EXITED, StorageHost.ProcessState.HUNG));
            plan.fault(dice.millis(0, 2000), dice.pick(bucketFault, bucketFault, daemonFault), dice.millis(500, 3500));
        }
    }
}
