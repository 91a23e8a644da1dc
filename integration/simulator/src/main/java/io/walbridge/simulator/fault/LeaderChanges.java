// SPDX-License-Identifier: Apache-2.0
package io.walbridge.simulator.fault;

import io.walbridge.simulator.cluster.Cluster;
import io.walbridge.simulator.cluster.KafkaNode;
import io.walbridge.simulator.cluster.Operator;
import io.walbridge.simulator.runtime.VirtualTime;
import org.apache.kafka.common.ElectionType;
import org.apache.kafka.common.TopicPartition;

import java.io.IOException;
import java.net.InetSocketAddress;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;

/** An operator's changes of leaders and replicas. docs/guides/relay.md says which of them the relay prepares for. */
public final class LeaderChanges {
    /** The relay is prepared for a leader change this long after the metadata has predicted it. */
    private static final Duration NOTICE = Duration.ofMillis(1500);

    private LeaderChanges() {}

    /** Restarts a broker with a controlled shutdown. */
    public record Restart(int broker) implements Fault {
        @Override
        public Impact impact() {
            return Impact.PLANNED_LEADER_CHANGE;
        }

        @Override
        public void inject(Injection injection) throws IOException, InterruptedException {
            injection.cluster().broker(broker).shutDown();
            injection.hold();
            injection.cluster().restart(broker);
        }
    }

    /**
     * Makes an in-sync follower the preferred leader, and elects it.
     *
     * @param choice a non-negative number that selects the follower
     * @param givesNotice whether the election waits until the relay is prepared
     */
    public record Election(TopicPartition partition, int choice, boolean givesNotice) implements Fault {
        @Override
        public Impact impact() {
            return givesNotice ? Impact.PLANNED_LEADER_CHANGE : Impact.OUTAGE;
        }

        @Override
        public void inject(Injection injection) throws InterruptedException {
            if (!preferFollower(injection, partition, choice)) {
                return;
            }
            if (givesNotice) {
                VirtualTime.sleep(NOTICE);
            }
            injection.operator().elect(ElectionType.PREFERRED, List.of(partition));
        }
    }

    /** Makes a follower the preferred leader, and elects it only after the fault's duration. */
    public record LateElection(TopicPartition partition) implements Fault {
        /** The producers pause until this long before the election, which saves CPU time. */
        private static final Duration TRAFFIC_TIME = Duration.ofSeconds(10);

        @Override
        public Impact impact() {
            return Impact.PLANNED_LEADER_CHANGE;
        }

        @Override
        public void inject(Injection injection) throws InterruptedException {
            injection.matched(preferFollower(injection, partition, 0) ? 1 : 0);
            injection.workload().pause(partition.topic());
            VirtualTime.sleep(injection.duration().minus(TRAFFIC_TIME));
            injection.workload().resume(partition.topic());
            VirtualTime.sleep(TRAFFIC_TIME);
            injection.operator().elect(ElectionType.PREFERRED, List.of(partition));
        }
    }

    /** Moves an in-sync follower to the front of the replicas, and returns whether that was possible. */
    private static boolean preferFollower(Injection injection, TopicPartition partition, int choice) throws InterruptedException {
        Operator.PartitionState state = injection.operator().describe(partition);
        List<Integer> candidates = state.followers().stream().filter(state.isr()::contains).toList();
        if (candidates.isEmpty() || injection.operator().isReassigning()) {
            injection.note("skipped, because no follower is in sync or a reassignment is in progress");
            return false;
        }
        Integer successor = candidates.get(choice % candidates.size());
        injection.note("from broker " + state.leader() + " to broker " + successor);
        List<Integer> replicas = new ArrayList<>(state.replicas());
        replicas.remove(successor);
        replicas.add(0, successor);
        injection.operator().reassign(partition, replicas);
        return true;
    }

    /**
     * Elects the first follower while the leader's Fetch response to it waits for a full send buffer. The old leader truncates the
     * records of that response, and so cannot finish it when the buffer empties.
     */
    public record ElectionDuringResponse(TopicPartition partition) implements Fault {
        /** In this time, a producer appends records and the leader answers the follower's fetch. */
        private static final Duration RESPONSE_TIME = Duration.ofMillis(300);
        /** It is shorter than a round trip, so the old leader has not yet replaced the truncated records. */
        private static final Duration TRUNCATION_POLL = Duration.ofNanos(200_000);

        @Override
        public Impact impact() {
            return Impact.OUTAGE;
        }

        @Override
        public void inject(Injection injection) throws IOException, InterruptedException {
            Operator.PartitionState state = injection.operator().describe(partition);
            KafkaNode leader = injection.cluster().broker(state.leader());
            InetSocketAddress listener = new InetSocketAddress(leader.address(), Cluster.BROKER_PORT);
            String follower = injection.cluster().broker(state.followers().get(0)).address();
            Path segment = leader.segmentsOf(partition).get(0);

            injection.network().setSendBuffersFull(listener, follower, true);
            VirtualTime.sleep(RESPONSE_TIME);
            long sizeBeforeElection = Files.size(segment);
            new Election(partition, 0, false).inject(injection);
            while (Files.size(segment) >= sizeBeforeElection) {
                VirtualTime.sleep(TRUNCATION_POLL);
            }
            injection.network().setSendBuffersFull(listener, follower, false);
        }
    }

    /** Lets the relay resume after a leader change. See {@link Operator#preferCurrentLeaders}. */
    public record PreferCurrentLeaders() implements Fault {
        @Override
        public Impact impact() {
            return Impact.NONE;
        }

        @Override
        public void inject(Injection injection) throws InterruptedException {
            injection.operator().preferCurrentLeaders();
        }
    }

    /**
     * Moves one replica to a broker that has none. It can finish at once, so the relay may have no notice.
     *
     * @param choice a non-negative number that selects the replica
     */
    public record Reassignment(TopicPartition partition, int choice) implements Fault {
        @Override
        public Impact impact() {
            return Impact.OUTAGE;
        }

        @Override
        public void inject(Injection injection) throws InterruptedException {
            List<Integer> replicas = new ArrayList<>(injection.operator().describe(partition).replicas());
            List<Integer> others = injection.brokers(Operator.ALL_BROKERS).stream().filter(id -> !replicas.contains(id)).toList();
            if (others.isEmpty() || injection.operator().isReassigning()) {
                injection.note("skipped, because no broker is free or a reassignment is in progress");
                return;
            }
            replicas.set(choice % replicas.size(), others.get(choice / replicas.size() % others.size()));
            injection.note("to " + replicas);
            injection.operator().reassign(partition, replicas);
            injection.hold();
        }
    }
}
