// SPDX-License-Identifier: Apache-2.0
package io.walbridge.simulator.plan;

import io.walbridge.simulator.cluster.Settings;
import io.walbridge.simulator.cluster.Zone;
import io.walbridge.simulator.fault.Fault;
import io.walbridge.simulator.fault.LeaderChanges;
import io.walbridge.simulator.fault.RelayFaults;
import io.walbridge.simulator.fault.RelayFaults.ExpectFallback;
import io.walbridge.simulator.storage.StorageHost.BucketState;
import io.walbridge.simulator.storage.StorageHost.Operation;
import io.walbridge.simulator.storage.StorageHost.ProcessState;
import io.walbridge.simulator.storage.StorageKind;
import io.walbridge.simulator.workload.ProducerSpec;

import java.time.Duration;
import java.util.List;

/** One scenario for each row of the fallback table in docs/guides/relay.md, and one for a controlled shutdown. */
final class FallbackScenarios {
    private static final String TOPIC = "relayed";
    private static final int LEADER = 1;
    private static final int FOLLOWER = 2;
    /** The start of the name of a relayed fetcher's thread, whose fetcher id is negative. */
    private static final String RELAYED_FETCHER = "ReplicaFetcherThread--";
    /** By then, the daemons have checked their routes, and the followers have switched to the relay. */
    private static final Duration WARM_UP = Duration.ofSeconds(1);
    /** The fault lasts this much longer than its detection may take. */
    private static final Duration AFTER_DETECTION = Duration.ofMillis(1500);

    private FallbackScenarios() {}

    static List<Plan> all() {
        String unavailable = "Fetches are direct although";
        return List.of(
                fallback("fallback-follower-daemon-exits", new RelayFaults.DaemonFault(FOLLOWER, ProcessState.EXITED),
                        new ExpectFallback(FOLLOWER, FOLLOWER, unavailable), Duration.ofMillis(600)),
                fallback("fallback-leader-daemon-exits", new RelayFaults.DaemonFault(LEADER, ProcessState.EXITED),
                        new ExpectFallback(FOLLOWER, LEADER, unavailable), Duration.ofMillis(600)),
                fallback("fallback-daemon-hangs", new RelayFaults.DaemonFault(FOLLOWER, ProcessState.HUNG),
                        new ExpectFallback(FOLLOWER, FOLLOWER, unavailable), Duration.ofSeconds(1)),
                fallback("fallback-reads-fail", new RelayFaults.BucketFault(FOLLOWER, Operation.READ, BucketState.FAILING),
                        new ExpectFallback(FOLLOWER, FOLLOWER, "cannot read the stored records"), Duration.ofMillis(300)),
                fallback("fallback-lagging", new RelayFaults.SuspendAgentThread(FOLLOWER, RELAYED_FETCHER, 0),
                        new ExpectFallback(FOLLOWER, FOLLOWER, "is lagging"), Duration.ofMillis(3500)),
                fallback("controlled-shutdown", new LeaderChanges.Restart(LEADER),
                        new ExpectFallback(FOLLOWER, LEADER, "direct for the shutdown; their followers have caught up"),
                        Duration.ofSeconds(2)));
    }

    /**
     * The producer has acks=1 and hardly pauses, so that a leader change can lose records. The direct topic gives the follower a
     * second fetcher, through which it learns that its relayed fetcher is lagging.
     */
    private static Plan fallback(String name, Fault fault, ExpectFallback expected, Duration detectionTime) {
        return new PlanBuilder(name, StorageKind.EXPRESS)
                .brokerProperty(Settings.MAX_LAG_MS, "30000")
                .topic(TOPIC, true)
                .topic(Topics.DIRECT, false)
                .producer(new ProducerSpec("producer", Zone.A, TOPIC, false, ProducerSpec.Style.EVEN, Duration.ofMillis(5), 1, 200))
                .fault(WARM_UP, fault, detectionTime.plus(AFTER_DETECTION))
                .concurrently()
                .fault(WARM_UP, expected, detectionTime)
                .build();
    }
}
