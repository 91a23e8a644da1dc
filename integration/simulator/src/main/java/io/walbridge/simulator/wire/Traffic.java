// SPDX-License-Identifier: Apache-2.0
package io.walbridge.simulator.wire;

import io.walbridge.proto.v1.Direction;
import io.walbridge.simulator.cluster.BrokerSpec;
import io.walbridge.simulator.cluster.Cluster;
import io.walbridge.simulator.cluster.ClusterSpec;
import io.walbridge.simulator.cluster.TopicCatalog;
import io.walbridge.simulator.cluster.Zone;
import io.walbridge.simulator.network.Network;
import io.walbridge.simulator.observe.Violations;
import io.walbridge.simulator.runtime.Node;
import io.walbridge.simulator.runtime.VirtualTime;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.Uuid;

import java.net.InetSocketAddress;
import java.nio.ByteBuffer;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Collections;
import java.util.HashMap;
import java.util.LinkedHashMap;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;

/** The record bytes that the network carried, as parsed from its packets. It is independent of the agents' accounting. */
public final class Traffic implements Network.Tap {
    private final ClusterSpec spec;
    private final Violations violations;
    private final TopicCatalog topics;
    private final Map<Node, Map<Flow, Tally>> byProcess = new LinkedHashMap<>();
    private final Map<Recipient, Long> abortedBytes = new HashMap<>();
    private final List<Replication> replications = new ArrayList<>();
    private final List<Fetch> fetches = new ArrayList<>();
    private final List<Redirect> redirects = new ArrayList<>();
    private final Set<Uuid> topicsWithPointers = new LinkedHashSet<>();
    private ResponseObserver responseObserver = new ResponseObserver() { };

    /** Is called when a broker sends a response. */
    public interface ResponseObserver {
        /** @param highWatermarks those in the response to a consumer or a follower, except for internal topics */
        default void onFetchResponse(int broker, Map<TopicPartition, Long> highWatermarks) {}

        default void onProduceResponse() {}

        /** Is called when the controller sends anything, which may end a leadership. */
        default void onControllerResponse() {}

        /** @param endOffset the offset after the records that a response has for a follower, inline or as a pointer */
        default void onReplication(int follower, TopicPartition partition, long endOffset) {}
    }

    /** The key of the agent's accounting. The client id is empty for replication. */
    public record Flow(Direction direction, String zone, String topic, String clientId) {}

    /** The flows of all topics from one broker process to one client, or to the followers in one zone. */
    record Recipient(Node process, Direction direction, String zone, String clientId) {}

    /** The bytes of one flow. */
    public static final class Tally {
        long bytes;
        long uncertainBytes;
        long avoidedBytes;

        /** Returns the record bytes that the agent must have counted. */
        public long bytes() {
            return bytes;
        }

        /** Returns the bytes that it may have counted too, such as those of a Produce request that failed. */
        public long uncertainBytes() {
            return uncertainBytes;
        }

        /**
         * Returns the record bytes that pointers replaced, or that a consumer read in its own zone although the leader is in
         * another one. The latter is valid only if no leader has changed.
         */
        public long avoidedBytes() {
            return avoidedBytes;
        }
    }

    /** The records of one topic in one response to a follower. */
    public record Replication(Duration time, BrokerSpec leader, BrokerSpec follower, String topic, long inlineBytes,
            long storedBytes) {
        public boolean crossesZones() {
            return leader.zone() != follower.zone();
        }
    }

    /** A Fetch request to a broker. */
    public record Fetch(Duration time, String clientId, boolean isFromFollower, boolean crossesZones) {}

    /** A response that names a preferred read replica: a leader redirects a consumer, or a follower sends it back. */
    public record Redirect(Duration time, String clientId, TopicPartition partition, int from, int to) {
        @Override
        public String toString() {
            return "at " + VirtualTime.format(time) + ", broker " + from + " directed " + clientId + " to broker " + to
                    + " for " + partition;
        }
    }

    public Traffic(ClusterSpec spec, TopicCatalog topics, Violations violations) {
        this.spec = spec;
        this.topics = topics;
        this.violations = violations;
    }

    public void observeResponses(ResponseObserver observer) {
        responseObserver = observer;
    }

    ResponseObserver responseObserver() {
        return responseObserver;
    }

    @Override
    public Network.ConnectionObserver connected(InetSocketAddress client, InetSocketAddress server, Node serverNode) {
        if (server.getPort() != Cluster.BROKER_PORT) {
            return new ControllerConnection();
        }
        return new ConnectionParser(this, violations, serverNode, client.getAddress().getHostAddress());
    }

    private final class ControllerConnection implements Network.ConnectionObserver {
        @Override
        public void clientWrote(ByteBuffer bytes) {}

        @Override
        public void serverWrote(ByteBuffer bytes) {
            responseObserver.onControllerResponse();
        }

        @Override
        public void serverClosed() {}
    }

    /** Returns the traffic of one broker process. */
    public Map<Flow, Tally> of(Node process) {
        return byProcess.computeIfAbsent(process, any -> new LinkedHashMap<>());
    }

    /**
     * Returns the size of the Fetch responses that a broker process began to send to a flow's recipient, but did not finish. The
     * agent counts a response before it is sent. The topics of such a response are unknown, because it cannot be parsed.
     */
    public long abortedBytes(Node process, Flow flow) {
        return abortedBytes.getOrDefault(new Recipient(process, flow.direction(), flow.zone(), flow.clientId()), 0L);
    }

    void addAbortedResponse(Recipient recipient, long size) {
        abortedBytes.merge(recipient, size, Long::sum);
    }

    /** Returns all replication so far, oldest first. */
    public List<Replication> replications() {
        return Collections.unmodifiableList(replications);
    }

    public List<Fetch> fetches() {
        return Collections.unmodifiableList(fetches);
    }

    public List<Redirect> redirects() {
        return List.copyOf(redirects);
    }

    /** Whether pointers have been sent for an internal topic. It is valid unless a topic is being created. */
    public boolean hasRelayedInternalTopic() {
        return topicsWithPointers.stream().anyMatch(id -> topics.nameOf(id) == null);
    }

    void addTopicWithPointers(Uuid id) {
        topicsWithPointers.add(id);
    }

    void add(Redirect redirect) {
        redirects.add(redirect);
    }

    void add(Fetch fetch) {
        fetches.add(fetch);
    }

    Tally tally(Node process, Flow flow) {
        return of(process).computeIfAbsent(flow, any -> new Tally());
    }

    void add(Replication replication) {
        replications.add(replication);
    }

    /** See {@link TopicCatalog#nameOf}. */
    String topicName(Uuid id) {
        return topics.nameOf(id);
    }

    Zone zoneOfFirstLeader(String topic, int partition) {
        return spec.broker(spec.topic(topic).replicasOf(partition).get(0)).zone();
    }

    /** Returns null if the host has no broker. */
    BrokerSpec brokerAt(String address) {
        return spec.brokers().stream().filter(broker -> broker.address().equals(address)).findFirst().orElse(null);
    }
}
