// SPDX-License-Identifier: Apache-2.0
package io.walbridge.simulator.fault;

import io.walbridge.simulator.cluster.Cluster;
import io.walbridge.simulator.cluster.KafkaNode;
import io.walbridge.simulator.cluster.Operator;
import io.walbridge.simulator.runtime.Scheduler;
import io.walbridge.simulator.runtime.VirtualTime;
import org.apache.kafka.common.ElectionType;
import org.apache.kafka.common.TopicPartition;

import java.io.IOException;
import java.nio.channels.FileChannel;
import java.nio.file.Path;
import java.nio.file.StandardOpenOption;
import java.time.Duration;
import java.util.List;

/** Failures of brokers and of the network. */
public final class Outages {
    private Outages() {}

    interface Outage extends Fault {
        @Override
        default Impact impact() {
            return Impact.OUTAGE;
        }
    }

    /** Kills a broker with SIGKILL, and restarts it. */
    public record Crash(int broker) implements Outage {
        @Override
        public void inject(Injection injection) throws IOException, InterruptedException {
            injection.cluster().broker(broker).kill();
            injection.hold();
            injection.cluster().restart(broker);
        }
    }

    /**
     * Kills all brokers with SIGKILL, and restarts them. The last one outlives the others, so it keeps leading its partitions, and
     * their logs end with batches that are not acknowledged.
     */
    public record CrashAll(int last) implements Outage {
        /** It exceeds the heartbeat interval, so that the controller fences the other brokers first. */
        private static final Duration LAST_BROKER_DELAY = Duration.ofMillis(600);

        @Override
        public void inject(Injection injection) throws IOException, InterruptedException {
            Cluster cluster = injection.cluster();
            List<KafkaNode> others = cluster.brokers().stream().filter(broker -> broker.id() != last).toList();
            for (KafkaNode broker : others) {
                broker.kill();
            }
            VirtualTime.sleep(LAST_BROKER_DELAY);
            new Crash(last).inject(injection);
            for (KafkaNode broker : others) {
                cluster.restart(broker.id());
            }
        }
    }

    /** Crashes the broker that currently leads a partition. */
    public record CrashLeader(TopicPartition partition) implements Outage {
        @Override
        public void inject(Injection injection) throws IOException, InterruptedException {
            int leader = injection.operator().describe(partition).leader();
            injection.note("broker " + leader);
            if (leader >= 0) {
                new Crash(leader).inject(injection);
            }
        }
    }

    /**
     * Crashes a broker, which also loses the end of each active segment, as if it had not left the page cache. Kafka
     * tolerates that only while other replicas are in sync, so otherwise nothing is lost.
     */
    public record PowerLoss(int broker, int lostBytes) implements Outage {
        @Override
        public void inject(Injection injection) throws IOException, InterruptedException {
            boolean isSafe = injection.operator().describeAll().stream().allMatch(Operator.PartitionState::isFullyReplicated);
            KafkaNode node = injection.cluster().broker(broker);
            node.kill();
            if (isSafe) {
                for (TopicPartition partition : injection.cluster().spec().partitions()) {
                    truncateLastSegment(node.segmentsOf(partition), lostBytes);
                }
            } else {
                injection.note("nothing is lost, because an ISR is incomplete");
            }
            injection.hold();
            injection.cluster().restart(broker);
        }
    }

    static void truncateLastSegment(List<Path> segments, long lostBytes) throws IOException {
        if (segments.isEmpty()) {
            return;
        }
        try (FileChannel segment = FileChannel.open(segments.get(segments.size() - 1), StandardOpenOption.WRITE)) {
            segment.truncate(Math.max(0, segment.size() - lostBytes));
        }
    }

    /** Stops all threads of a broker. */
    public record Pause(int broker) implements Outage {
        @Override
        public void inject(Injection injection) throws InterruptedException {
            injection.cluster().broker(broker).process().pauseUntil(injection.end());
            injection.hold();
        }

        @Override
        public boolean silences(int id) {
            return id == broker;
        }
    }

    /** A broker's host fails without closing any connection, as a cloud instance does. Then the host boots again. */
    public record Vanish(int broker) implements Outage {
        @Override
        public void inject(Injection injection) throws IOException, InterruptedException {
            KafkaNode node = injection.cluster().broker(broker);
            node.process().pauseUntil(Scheduler.NEVER);
            injection.hold();
            node.kill();
            injection.cluster().restart(broker);
        }

        @Override
        public boolean silences(int id) {
            return id == broker;
        }
    }

    /** Cuts a broker off from all other hosts. It still reaches the buckets. */
    public record Isolate(int broker) implements Outage {
        @Override
        public void inject(Injection injection) throws InterruptedException {
            injection.network().isolate(injection.cluster().broker(broker).address(), injection.end());
            injection.hold();
        }

        @Override
        public boolean silences(int id) {
            return id == broker;
        }
    }

    /** Cuts a broker off from the controller and the other brokers. Its clients still reach it, and its metadata becomes stale. */
    public record CutFromCluster(int broker) implements Outage {
        @Override
        public void inject(Injection injection) throws InterruptedException {
            cutLinks(injection);
            injection.hold();
        }

        void cutLinks(Injection injection) {
            Cluster cluster = injection.cluster();
            String host = cluster.broker(broker).address();
            injection.network().cut(host, cluster.controller().address(), injection.end());
            for (KafkaNode peer : cluster.brokers()) {
                if (peer.id() != broker) {
                    injection.network().cut(host, peer.address(), injection.end());
                }
            }
        }
    }

    /**
     * Cuts a follower off from its leader only, so that the controller does not fence it.
     *
     * @param choice a non-negative number that selects the follower
     */
    public record CutFollower(TopicPartition partition, int choice) implements Outage {
        @Override
        public void inject(Injection injection) throws InterruptedException {
            Operator.PartitionState state = injection.operator().describe(partition);
            if (state.leader() >= 0) {
                int follower = state.followers().get(choice % state.followers().size());
                Cluster cluster = injection.cluster();
                injection.network().cut(cluster.broker(follower).address(), cluster.broker(state.leader()).address(), injection.end());
                injection.note("broker " + follower + " from broker " + state.leader());
            }
            injection.hold();
        }
    }

    /** Resets all connections of a broker. */
    public record ResetConnections(int broker) implements Outage {
        @Override
        public void inject(Injection injection) {
            injection.network().resetConnections(injection.cluster().broker(broker).address());
        }
    }

    /** Elects a replica that lacks committed records: kills the followers, later the leader, and restarts the followers first. */
    public record UncleanElection(TopicPartition partition) implements Outage {
        @Override
        public void inject(Injection injection) throws IOException, InterruptedException {
            Operator.PartitionState state = injection.operator().describe(partition);
            if (state.leader() < 0 || state.replicas().size() > 2) {
                injection.note("skipped, because the partition is offline or being reassigned");
                return;
            }
            Cluster cluster = injection.cluster();
            Duration fencingTime = cluster.spec().sessionTimeout().plusSeconds(1);
            int follower = state.followers().get(0);
            injection.note("from broker " + state.leader() + " to broker " + follower);
            cluster.broker(follower).kill();
            VirtualTime.sleep(fencingTime);
            cluster.broker(state.leader()).kill();
            cluster.restart(follower);
            VirtualTime.sleep(fencingTime);
            injection.operator().elect(ElectionType.UNCLEAN, List.of(partition));
            injection.hold();
            cluster.restart(state.leader());
        }

        @Override
        public boolean losesCommittedRecords(String topic) {
            return partition.topic().equals(topic);
        }
    }
}
