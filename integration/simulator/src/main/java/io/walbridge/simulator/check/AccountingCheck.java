// SPDX-License-Identifier: Apache-2.0
package io.walbridge.simulator.check;

import io.walbridge.agent.broker.TaggedField;
import io.walbridge.proto.v1.AgentRequest;
import io.walbridge.proto.v1.AgentResponse;
import io.walbridge.proto.v1.Direction;
import io.walbridge.proto.v1.TrafficCounters;
import io.walbridge.proto.v1.TrafficEntry;
import io.walbridge.proto.v1.TrafficLedger;
import io.walbridge.simulator.cluster.Cluster;
import io.walbridge.simulator.cluster.KafkaNode;
import io.walbridge.simulator.cluster.Settings;
import io.walbridge.simulator.cluster.TopicCatalog;
import io.walbridge.simulator.cluster.TopicSpec;
import io.walbridge.simulator.cluster.Zone;
import io.walbridge.simulator.observe.Invariant;
import io.walbridge.simulator.observe.Violations;
import io.walbridge.simulator.plan.Plan;
import io.walbridge.simulator.runtime.VirtualTime;
import io.walbridge.simulator.storage.StorageHost;
import io.walbridge.simulator.wire.RawConnection;
import io.walbridge.simulator.wire.Traffic;
import io.walbridge.simulator.workload.ProducerSpec;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.message.DescribeClusterRequestData;
import org.apache.kafka.common.message.DescribeClusterResponseData;

import java.io.IOException;
import java.time.Duration;
import java.util.LinkedHashMap;
import java.util.LinkedHashSet;
import java.util.Map;
import java.util.Set;
import javax.management.JMException;

/** Compares one broker's counters with what the network and the storage carried for its process, once all traffic has ended. */
public final class AccountingCheck {
    private static final short DESCRIBE_CLUSTER_VERSION = 0;
    /** The CLI repeats a pending query at this interval, for three seconds. */
    private static final Duration QUERY_INTERVAL = Duration.ofMillis(50);
    private static final int MAX_QUERIES = 60;
    /** A pointer covers a whole upload, of which Kafka may have read and charged only a part. */
    private static final double MIN_THROTTLED_SHARE = 0.9;

    private final Plan plan;
    private final TopicCatalog topics;
    private final KafkaNode broker;
    private final StorageHost.ReadCounts reads;
    private final Traffic traffic;
    private final Map<Traffic.Flow, Traffic.Tally> carried;
    private final Violations violations;

    public AccountingCheck(Plan plan, Cluster cluster, KafkaNode broker, Traffic traffic, Violations violations) {
        this.plan = plan;
        this.broker = broker;
        this.traffic = traffic;
        this.violations = violations;
        topics = cluster.topics();
        reads = cluster.storageOf(broker.id()).readCounts();
        carried = traffic.of(broker.process());
    }

    public void check() throws IOException, InterruptedException, JMException {
        Map<Traffic.Flow, TrafficCounters> counted = queryAccount();
        Set<Traffic.Flow> flows = new LinkedHashSet<>(carried.keySet());
        flows.addAll(counted.keySet());
        // The agent reports some traffic of a deleted topic under the topic's id, and the network cannot name a new topic at once.
        flows.removeIf(flow -> topics.wasDeleted(flow.topic()));
        for (Traffic.Flow flow : flows) {
            if (flow.direction() != Direction.DIRECTION_REPLICATE) {
                checkClient(flow, counted.getOrDefault(flow, TrafficCounters.getDefaultInstance()));
            }
        }
        for (TopicSpec topic : plan.cluster().topics()) {
            if (!topics.wasDeleted(topic.name())) {
                checkReplication(topic.name(), counted);
            }
        }
        checkStorageReads();
        checkLeaderQuota();
        checkFollowerQuota();
    }

    /** Queries the agent as {@code walbridge savings} does. Internal topics are left out. */
    private Map<Traffic.Flow, TrafficCounters> queryAccount() throws IOException, InterruptedException {
        Map<Traffic.Flow, TrafficCounters> counted = new LinkedHashMap<>();
        for (TrafficEntry entry : awaitAccount().getEntriesList()) {
            if (!entry.getTopic().startsWith("__")) {
                counted.merge(new Traffic.Flow(entry.getDirection(), entry.getZone(), entry.getTopic(), entry.getClientId()),
                        entry.getCounters(), AccountingCheck::sum);
            }
        }
        return counted;
    }

    private TrafficLedger awaitAccount() throws IOException, InterruptedException {
        DescribeClusterRequestData request = new DescribeClusterRequestData();
        TaggedField.add(request, AgentRequest.newBuilder().setLedger(true).build());
        try (RawConnection connection = new RawConnection(broker.address(), "savings")) {
            for (int query = 0; query < MAX_QUERIES; query++) {
                var response = new DescribeClusterResponseData(connection.call(request, DESCRIBE_CLUSTER_VERSION), DESCRIBE_CLUSTER_VERSION);
                AgentResponse answer = AgentResponse.parseFrom(TaggedField.get(response));
                if (!answer.getPending()) {
                    return answer.getLedger();
                }
                VirtualTime.sleep(QUERY_INTERVAL);
            }
        }
        violations.add(Invariant.ACCOUNTING, "broker " + broker.id() + " did not build its account");
        return TrafficLedger.getDefaultInstance();
    }

    /** A flow has an entry for each follower, path and reason, or for each library. */
    private static TrafficCounters sum(TrafficCounters a, TrafficCounters b) {
        return TrafficCounters.newBuilder()
                .setBytes(a.getBytes() + b.getBytes())
                .setAvoidedBytes(a.getAvoidedBytes() + b.getAvoidedBytes())
                .setAcksAllBytes(a.getAcksAllBytes() + b.getAcksAllBytes())
                .setTransactionalBytes(a.getTransactionalBytes() + b.getTransactionalBytes())
                .build();
    }

    private void checkClient(Traffic.Flow flow, TrafficCounters counters) {
        Traffic.Tally tally = carried.getOrDefault(flow, new Traffic.Tally());
        checkBytes(flow, counters, tally);
        if (flow.direction() == Direction.DIRECTION_PRODUCE) {
            ProducerSpec producer = plan.workload().producer(flow.clientId()).orElseThrow();
            expect("acks=all bytes of " + flow, counters.getAcksAllBytes(), producer.isAcksAll() ? counters.getBytes() : 0);
            expect("transactional bytes of " + flow, counters.getTransactionalBytes(),
                    producer.style() == ProducerSpec.Style.TRANSACTIONAL ? counters.getBytes() : 0);
        } else if (!plan.affectsReplicas()) {
            expect("avoided bytes of " + flow, counters.getAvoidedBytes(), tally.avoidedBytes());
        }
    }

    private void checkReplication(String topic, Map<Traffic.Flow, TrafficCounters> counted) {
        for (Zone zone : Zone.values()) {
            Traffic.Flow flow = new Traffic.Flow(Direction.DIRECTION_REPLICATE, zone.rack(), topic, "");
            Traffic.Tally tally = carried.getOrDefault(flow, new Traffic.Tally());
            TrafficCounters counters = counted.getOrDefault(flow, TrafficCounters.getDefaultInstance());
            checkBytes(flow, counters, tally);
            // The pointers are at the end of a response, so those of an aborted response are unknown.
            boolean hasUnknownPointers = traffic.abortedBytes(broker.process(), flow) > 0;
            long maxAvoidedBytes = hasUnknownPointers ? Long.MAX_VALUE : tally.avoidedBytes();
            expect("avoided bytes of " + flow, counters.getAvoidedBytes(), tally.avoidedBytes(), maxAvoidedBytes);
        }
    }

    private void checkBytes(Traffic.Flow flow, TrafficCounters counters, Traffic.Tally tally) {
        long uncertainBytes = tally.uncertainBytes() + traffic.abortedBytes(broker.process(), flow);
        expect("bytes of " + flow, counters.getBytes(), tally.bytes(), tally.bytes() + uncertainBytes);
    }

    /** A read that the agent has abandoned can still complete, without being counted. */
    private void checkStorageReads() throws JMException {
        long fetched = broker.relayCounter("FetchedBytes");
        boolean hasAbandonedReads = broker.relayCounter("FailedFetches") != reads.failures();
        expect("FetchedBytes", fetched, hasAbandonedReads ? 0 : reads.intactBytes(), reads.intactBytes());
    }

    private void checkLeaderQuota() {
        long throttled = 0;
        for (Map.Entry<Traffic.Flow, Traffic.Tally> entry : carried.entrySet()) {
            Traffic.Flow flow = entry.getKey();
            if (flow.direction() == Direction.DIRECTION_REPLICATE
                    && plan.cluster().topic(flow.topic()).configs().containsKey(Settings.LEADER_THROTTLED_REPLICAS)) {
                throttled += entry.getValue().avoidedBytes();
            }
        }
        if (broker.leaderThrottledBytes() < MIN_THROTTLED_SHARE * throttled) {
            violations.add(Invariant.THROTTLING, "broker " + broker.id() + " charged " + broker.leaderThrottledBytes()
                    + " bytes to its leader quota, but relayed " + throttled);
        }
    }

    /** Unless a broker has restarted or a leader has changed, the process has fetched every byte of the replicas that it follows. */
    private void checkFollowerQuota() throws IOException {
        if (plan.affectsReplicas()) {
            return;
        }
        long replicated = 0;
        for (TopicPartition partition : topics.partitions()) {
            boolean isThrottled = plan.cluster().topic(partition.topic()).configs().containsKey(Settings.FOLLOWER_THROTTLED_REPLICAS);
            boolean isFollower = broker.replicaOf(partition).filter(replica -> !replica.isLeader()).isPresent();
            if (isThrottled && isFollower) {
                replicated += PartitionLog.read(broker, partition, 0).limit();
            }
        }
        if (broker.followerThrottledBytes() < replicated) {
            violations.add(Invariant.THROTTLING, "broker " + broker.id() + " charged " + broker.followerThrottledBytes()
                    + " bytes to its follower quota, but replicated " + replicated);
        }
    }

    private void expect(String counter, long actual, long expected) {
        expect(counter, actual, expected, expected);
    }

    private void expect(String counter, long actual, long min, long max) {
        if (actual < min || actual > max) {
            violations.add(Invariant.ACCOUNTING, "broker " + broker.id() + " counted " + actual + " as " + counter + ", instead of "
                    + (min == max ? min : min + " to " + max));
        }
    }
}
