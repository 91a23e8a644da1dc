// SPDX-License-Identifier: Apache-2.0
package io.walbridge.simulator.plan;

import io.walbridge.simulator.check.RelayCostCheck;
import io.walbridge.simulator.cluster.Settings;
import io.walbridge.simulator.cluster.Zone;
import io.walbridge.simulator.fault.DiskFaults;
import io.walbridge.simulator.fault.Fault;
import io.walbridge.simulator.fault.LeaderChanges;
import io.walbridge.simulator.fault.Outages;
import io.walbridge.simulator.fault.RelayFaults;
import io.walbridge.simulator.fault.SelectorFaults;
import io.walbridge.simulator.storage.DaemonConstants;
import io.walbridge.simulator.storage.StorageHost.BucketState;
import io.walbridge.simulator.storage.StorageHost.Operation;
import io.walbridge.simulator.storage.StorageHost.ProcessState;
import io.walbridge.simulator.storage.StorageKind;
import io.walbridge.simulator.workload.ProducerSpec;
import org.apache.kafka.common.TopicPartition;

import java.time.Duration;
import java.util.List;

/** Scenarios for the relay's deadline, the daemon's decisions, and the cost of long faults. */
final class RelayScenarios {
    private static final String TOPIC = "relayed";

    private RelayScenarios() {}

    static List<Plan> all() {
        return List.of(logMoveWithBlockedScanner(), breakEven(), suspendedRelay(), allReplicasCrash(), alwaysWithheld(), bursts(),
                longFault("slow-uploads", new RelayFaults.DaemonFault(1, ProcessState.STARVED)),
                longFault("slow-reads", new RelayFaults.DaemonFault(2, ProcessState.STARVED),
                        new RelayFaults.BucketFault(3, Operation.READ, BucketState.SLOW)));
    }

    private static PlanBuilder withSynchronousProducer(String name) {
        return new PlanBuilder(name, StorageKind.EXPRESS)
                .topic(TOPIC, true)
                .producer(new ProducerSpec("producer", Zone.A, TOPIC, true, ProducerSpec.Style.SYNCHRONOUS, Duration.ofMillis(50), 1, 1000));
    }

    /**
     * The leader's log moves to another directory while the upload's scanner is blocked, as on a hung disk. The deadline of withheld
     * records depended on the end of the old log, which no longer grew. So acks=all stopped until the scanner resumed, with a full ISR.
     */
    private static Plan logMoveWithBlockedScanner() {
        return withSynchronousProducer("log-move-with-blocked-scanner")
                .logDirectories(2)
                .fault(Duration.ZERO, new RelayFaults.SuspendAgentThread(1, "walbridge-relay-scan", 0), Duration.ofSeconds(12))
                .concurrently()
                .fault(Duration.ofSeconds(2), new DiskFaults.MoveLog(1, new TopicPartition(TOPIC, 0)), Duration.ofSeconds(2))
                .build();
    }

    /** An operator elects the preferred leader after ten minutes of imbalance. It may lose no more acks=1 records than on stock Kafka. */
    static Plan lateElection() {
        return new PlanBuilder("late-election", StorageKind.REGIONAL)
                .topic(TOPIC, true)
                .producer(new ProducerSpec("producer", Zone.A, TOPIC, false, ProducerSpec.Style.EVEN, Duration.ofMillis(12), 1, 1000))
                .fault(Duration.ZERO, new LeaderChanges.LateElection(new TopicPartition(TOPIC, 0)), Duration.ofMinutes(10))
                .build();
    }

    /** A restarted leader gets the retries of several pipelined batches, of which its snapshot has only the last. */
    private static Plan allReplicasCrash() {
        return new PlanBuilder("all-replicas-crash", StorageKind.EXPRESS)
                .topic(TOPIC, true)
                .producer(new ProducerSpec("producer", Zone.A, TOPIC, true, ProducerSpec.Style.PIPELINED, Duration.ofMillis(50), 1, 200))
                .fault(Duration.ZERO, new Outages.CrashAll(1), Duration.ofMillis(100))
                .build();
    }

    /** The leader always has records that await their upload. They are not the followers' lag, so the ISR must not shrink. */
    private static Plan alwaysWithheld() {
        return new PlanBuilder("always-withheld", StorageKind.REGIONAL)
                .brokerProperty(Settings.MAX_LAG_MS, "2000")
                .topic(TOPIC, true)
                .producer(new ProducerSpec("producer", Zone.A, TOPIC, false, ProducerSpec.Style.EVEN, Duration.ofMillis(8), 1, 1000))
                .build();
    }

    /** One partition gets several megabytes at once. As a single object, they took longer to write and read than a client may stall. */
    private static Plan bursts() {
        Duration pause = Duration.ofSeconds(1);
        return new PlanBuilder("bursts", StorageKind.EXPRESS)
                .copiesPerReader()
                .topic(TOPIC, true)
                .producer(new ProducerSpec("first", Zone.A, TOPIC, true, ProducerSpec.Style.EVEN, pause, 8, 900_000))
                .producer(new ProducerSpec("second", Zone.A, TOPIC, true, ProducerSpec.Style.EVEN, pause, 8, 900_000))
                .fault(Duration.ZERO, new SelectorFaults.Idle(), Duration.ofSeconds(20))
                .build();
    }

    /** The daemon keeps switching between storing and declining uploads. No switch may stall a producer. */
    private static Plan breakEven() {
        return withSynchronousProducer("break-even")
                .fault(Duration.ZERO, new RelayFaults.NearBreakEven(1), Duration.ofSeconds(30))
                .build();
    }

    /** The daemons of the leader and of a follower suspend the relay. Their brokers must replicate directly, without a stall. */
    private static Plan suspendedRelay() {
        Duration pause = Duration.ofSeconds(2);
        Duration length = Duration.ofSeconds(3);
        return withSynchronousProducer("suspended-relay")
                .fault(Duration.ZERO, new RelayFaults.SuspendRelay(1, DaemonConstants.NAT_ROUTE), length)
                .fault(pause, new RelayFaults.SuspendRelay(2, DaemonConstants.ROUTE_CHECK), length)
                .fault(pause, new RelayFaults.SuspendRelay(3, DaemonConstants.NAT_ROUTE), length)
                .build();
    }

    /**
     * Concurrent faults that last long enough for the {@link RelayCostCheck}, with the default cooldown. One upload or read that
     * succeeded by chance used to end the backoff, so the relay kept paying for uploads that were too late.
     */
    private static Plan longFault(String name, Fault... faults) {
        PlanBuilder plan = new PlanBuilder(name, StorageKind.EXPRESS)
                .brokerProperty(Settings.COOLDOWN_MAX_MS, "60000")
                .topic(TOPIC, true)
                .producer(new ProducerSpec("producer", Zone.A, TOPIC, false, ProducerSpec.Style.PIPELINED, Duration.ofMillis(40), 1, 1000));
        for (Fault fault : faults) {
            plan.fault(Duration.ZERO, fault, RelayCostCheck.LONG_FAULT).concurrently();
        }
        return plan.build();
    }
}
