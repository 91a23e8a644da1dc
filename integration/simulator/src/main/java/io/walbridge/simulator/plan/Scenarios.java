// SPDX-License-Identifier: Apache-2.0
package io.walbridge.simulator.plan;

import io.walbridge.simulator.cluster.Settings;
import io.walbridge.simulator.cluster.Zone;
import io.walbridge.simulator.fault.ConfigFaults;
import io.walbridge.simulator.fault.DiskFaults;
import io.walbridge.simulator.fault.LeaderChanges;
import io.walbridge.simulator.fault.RelayFaults;
import io.walbridge.simulator.storage.DaemonStorageManager;
import io.walbridge.simulator.storage.StorageKind;
import io.walbridge.simulator.workload.ProducerSpec;
import org.apache.kafka.common.TopicPartition;

import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;

/** Reproductions of fixed faults. Unlike a seed, a scenario keeps its meaning when the random plans change. */
final class Scenarios {
    private static final String TOPIC = "relayed";

    private Scenarios() {}

    static List<Plan> all() {
        List<Plan> plans = new ArrayList<>(List.of(segmentBytes(), blockedThread(), blockedReader(), smallSegments(),
                abortedResponse(), disks(), throttles(), RecoveryScenarios.quotaRecovery()));
        plans.addAll(RelayScenarios.all());
        plans.addAll(FallbackScenarios.all());
        plans.addAll(SelectorScenarios.all());
        return plans;
    }

    /** Returns the scenarios that take minutes. They run only by name, in the release tier. */
    static List<Plan> slow() {
        return List.of(RecoveryScenarios.triggerRecovery(), RelayScenarios.lateElection());
    }

    /**
     * An operator lowers segment.bytes while followers have a backlog of several MB. They appended the whole backlog at once,
     * which Kafka rejects if it exceeds a segment, and failed the partition until the next leader change.
     */
    private static Plan segmentBytes() {
        PlanBuilder plan = new PlanBuilder("segment-bytes", StorageKind.REGIONAL)
                .brokerProperty(Settings.MAX_LAG_MS, "10000")
                .topic(TOPIC, true)
                .producer(new ProducerSpec("bulk", Zone.A, TOPIC, false, ProducerSpec.Style.PIPELINED, Duration.ofMillis(30), 1, 500_000));
        for (int i = 0; i < 4; i++) {
            String size = i % 2 == 0 ? RandomCluster.SMALLEST_SEGMENT : RandomCluster.DEFAULT_SEGMENT;
            plan.fault(Duration.ofMillis(700), new ConfigFaults.SetTopicConfig(TOPIC, "segment.bytes", size), Duration.ZERO);
        }
        return plan.build();
    }

    /** The leader's index thread blocks. Only that thread ended the withholding, so acks=all stopped, with a full ISR. */
    private static Plan blockedThread() {
        return new PlanBuilder("blocked-thread", StorageKind.EXPRESS)
                .topic(TOPIC, true)
                .producer(new ProducerSpec("producer", Zone.A, TOPIC, true, ProducerSpec.Style.SYNCHRONOUS, Duration.ofMillis(100), 1, 1000))
                .fault(Duration.ZERO, new RelayFaults.SuspendAgentThread(1, "walbridge-relay-index", 0), Duration.ofSeconds(8))
                .build();
    }

    /** A follower's bucket read blocks, although its daemon sends heartbeats. Its fetcher waited for 2 s, whatever the latency target. */
    private static Plan blockedReader() {
        return new PlanBuilder("blocked-reader", StorageKind.EXPRESS)
                .topic(TOPIC, true)
                .producer(new ProducerSpec("producer", Zone.A, TOPIC, true, ProducerSpec.Style.SYNCHRONOUS, Duration.ofMillis(100), 1, 1000))
                .fault(Duration.ZERO, new RelayFaults.SuspendAgentThread(2, DaemonStorageManager.READ_THREAD, 0), Duration.ofSeconds(4))
                .build();
    }

    /**
     * A topic fills several small segments per upload interval. The upload read one segment per interval, so it fell behind,
     * and the records were withheld until they timed out.
     */
    private static Plan smallSegments() {
        return new PlanBuilder("small-segments", StorageKind.REGIONAL)
                .brokerProperty("log.segment.bytes", RandomCluster.SMALLEST_SEGMENT)
                .topic(TOPIC, true)
                .producer(new ProducerSpec("bulk", Zone.A, TOPIC, false, ProducerSpec.Style.PIPELINED, Duration.ofMillis(30), 1, 500_000))
                .build();
    }

    /** Logs move between the disks of a leader and of a follower, and then a disk of each fails. */
    private static Plan disks() {
        TopicPartition partition = new TopicPartition(TOPIC, 0);
        return new PlanBuilder("disks", StorageKind.EXPRESS)
                .logDirectories(2)
                .topic(TOPIC, true)
                .producer(new ProducerSpec("producer", Zone.A, TOPIC, true, ProducerSpec.Style.PIPELINED, Duration.ofMillis(50), 1, 1000))
                .consumer(TOPIC)
                .fault(Duration.ZERO, new DiskFaults.MoveLog(1, partition), Duration.ofSeconds(1))
                .fault(Duration.ZERO, new DiskFaults.MoveLog(2, partition), Duration.ofSeconds(1))
                .fault(Duration.ofSeconds(2), new DiskFaults.FailDisk(3, partition), Duration.ofSeconds(2))
                .fault(Duration.ofSeconds(2), new DiskFaults.FailDisk(1, partition), Duration.ofSeconds(2))
                .build();
    }

    /** Leaders and followers must charge relayed records to their replication throttles, although only pointers cross the network. */
    private static Plan throttles() {
        return new PlanBuilder("throttles", StorageKind.EXPRESS)
                .topic(TOPIC, true)
                .topicConfigs(Map.of(Settings.LEADER_THROTTLED_REPLICAS, "*", Settings.FOLLOWER_THROTTLED_REPLICAS, "*"))
                .producer(new ProducerSpec("producer", Zone.A, TOPIC, true, ProducerSpec.Style.PIPELINED, Duration.ofMillis(100), 1, 20_000))
                .build();
    }

    /** Kafka aborts a Fetch response that the agent has already counted. The check of the accounting did not expect that. */
    private static Plan abortedResponse() {
        String topic = Topics.DIRECT;
        return new PlanBuilder("aborted-response", StorageKind.EXPRESS)
                .topic(topic, false)
                .producer(new ProducerSpec("producer", Zone.A, topic, false, ProducerSpec.Style.PIPELINED, Duration.ofMillis(30), 1, 1000))
                .fault(Duration.ZERO, new LeaderChanges.ElectionDuringResponse(new TopicPartition(topic, 0)), Duration.ZERO)
                .build();
    }
}
