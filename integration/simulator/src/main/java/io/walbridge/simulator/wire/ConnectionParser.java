// SPDX-License-Identifier: Apache-2.0
package io.walbridge.simulator.wire;

import io.walbridge.agent.broker.TaggedField;
import io.walbridge.proto.v1.Direction;
import io.walbridge.proto.v1.FetchResponseTag;
import io.walbridge.proto.v1.Pointer;
import io.walbridge.simulator.cluster.BrokerSpec;
import io.walbridge.simulator.cluster.Zone;
import io.walbridge.simulator.network.Network;
import io.walbridge.simulator.observe.Invariant;
import io.walbridge.simulator.observe.Violations;
import io.walbridge.simulator.runtime.Node;
import io.walbridge.simulator.runtime.VirtualTime;
import io.walbridge.simulator.storage.KafkaRecords;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.Uuid;
import org.apache.kafka.common.message.FetchResponseData;
import org.apache.kafka.common.message.ProduceRequestData;
import org.apache.kafka.common.message.ProduceResponseData;
import org.apache.kafka.common.protocol.ApiKeys;
import org.apache.kafka.common.protocol.ByteBufferAccessor;
import org.apache.kafka.common.protocol.Errors;
import org.apache.kafka.common.requests.FetchResponse;
import org.apache.kafka.common.requests.RequestHeader;
import org.apache.kafka.common.requests.ResponseHeader;

import java.io.IOException;
import java.io.UncheckedIOException;
import java.nio.ByteBuffer;
import java.util.ArrayDeque;
import java.util.Deque;
import java.util.HashMap;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;

/** Parses the requests and responses of one connection to a broker, checks them, and counts their records. */
final class ConnectionParser implements Network.ConnectionObserver {
    private final Traffic traffic;
    private final Violations violations;
    private final Node server;
    private final Zone clientZone;
    private final BrokerSpec broker;
    /** Null if the client is not a broker. */
    private final BrokerSpec follower;
    private final FrameAssembler requests = new FrameAssembler(this::onRequest);
    private final FrameAssembler responses = new FrameAssembler(this::onResponse);
    private final Deque<PendingRequest> pending = new ArrayDeque<>();

    /** @param topic its name, or its id from Produce version 13 */
    private record ProducedPartition(Object topic, int index) {}

    /** @param producedBytes empty unless it is a Produce request */
    private record PendingRequest(RequestHeader header, Map<ProducedPartition, Integer> producedBytes) {}

    ConnectionParser(Traffic traffic, Violations violations, Node server, String clientAddress) {
        this.traffic = traffic;
        this.violations = violations;
        this.server = server;
        clientZone = Zone.of(clientAddress);
        broker = traffic.brokerAt(server.address());
        follower = traffic.brokerAt(clientAddress);
    }

    @Override
    public void clientWrote(ByteBuffer bytes) {
        requests.add(bytes);
    }

    @Override
    public void serverWrote(ByteBuffer bytes) {
        responses.add(bytes);
    }

    /** Kafka closes a connection in the middle of a Fetch response if it has truncated the log since it read the records. */
    @Override
    public void serverClosed() {
        int size = responses.incompleteMessageSize();
        PendingRequest request = pending.peek();
        if (size == 0 || request == null || request.header.apiKey() != ApiKeys.FETCH) {
            return;
        }
        Traffic.Recipient recipient = follower == null
                ? new Traffic.Recipient(server, Direction.DIRECTION_CONSUME, clientZone.rack(), request.header.clientId())
                : new Traffic.Recipient(server, Direction.DIRECTION_REPLICATE, clientZone.rack(), "");
        traffic.addAbortedResponse(recipient, size);
    }

    private void onRequest(ByteBuffer frame) {
        RequestHeader header = RequestHeader.parse(frame);
        Map<ProducedPartition, Integer> producedBytes = new HashMap<>();
        if (header.apiKey() == ApiKeys.PRODUCE) {
            for (var topic : new ProduceRequestData(new ByteBufferAccessor(frame), header.apiVersion()).topicData()) {
                Object nameOrId = nameOrId(topic.name(), topic);
                for (var partition : topic.partitionData()) {
                    int bytes = KafkaRecords.sizeOf(partition);
                    producedBytes.put(new ProducedPartition(nameOrId, partition.index()), bytes);
                    producerTally(header, nameOrId).uncertainBytes += bytes;
                }
            }
        }
        if (header.apiKey() == ApiKeys.FETCH) {
            traffic.add(new Traffic.Fetch(VirtualTime.now(), header.clientId(), follower != null, clientZone != broker.zone()));
        }
        pending.add(new PendingRequest(header, producedBytes));
    }

    /** Identifies a topic of a Produce request or response. The simulator is compiled against a Kafka version without their ids. */
    private static Object nameOrId(String name, Object topic) {
        try {
            return name.isEmpty() ? topic.getClass().getMethod("topicId").invoke(topic) : name;
        } catch (ReflectiveOperationException e) {
            throw new LinkageError("cannot get the id of a topic", e);
        }
    }

    private Traffic.Tally producerTally(RequestHeader header, Object nameOrId) {
        String topic = nameOrId instanceof Uuid id ? traffic.topicName(id) : (String) nameOrId;
        if (topic == null) {
            return new Traffic.Tally(); // The topic is being created again, so its counters are not checked.
        }
        return traffic.tally(server, new Traffic.Flow(Direction.DIRECTION_PRODUCE, clientZone.rack(), topic, header.clientId()));
    }

    private void onResponse(ByteBuffer frame) {
        PendingRequest request = pending.poll();
        if (request == null || frame.getInt(0) != request.header.correlationId()) {
            violations.addNow(Invariant.PROTOCOL, "broker " + broker.id() + " sent response " + frame.getInt(0)
                    + " instead of the one to " + (request == null ? "no request" : request.header));
            return;
        }
        RequestHeader header = request.header;
        ResponseHeader.parse(frame, header.apiKey().responseHeaderVersion(header.apiVersion()));
        if (header.apiKey() == ApiKeys.PRODUCE) {
            traffic.responseObserver().onProduceResponse();
            countProduce(request, new ProduceResponseData(new ByteBufferAccessor(frame), header.apiVersion()));
        } else if (header.apiKey() == ApiKeys.FETCH) {
            FetchResponseData response = new FetchResponseData(new ByteBufferAccessor(frame), header.apiVersion());
            traffic.responseObserver().onFetchResponse(broker.id(), highWatermarks(response));
            if (follower == null) {
                countConsumption(header.clientId(), response);
            } else {
                countReplication(response);
            }
        }
    }

    /** While one of its topics does not exist, a consumer uses Fetch version 12, which has names instead of ids. */
    private String nameOf(FetchResponseData.FetchableTopicResponse topic) {
        return topic.topic().isEmpty() ? traffic.topicName(topic.topicId()) : topic.topic();
    }

    private Map<TopicPartition, Long> highWatermarks(FetchResponseData response) {
        Map<TopicPartition, Long> highWatermarks = new LinkedHashMap<>();
        for (var topic : response.responses()) {
            String name = nameOf(topic);
            if (name != null) {
                for (var data : topic.partitions()) {
                    highWatermarks.put(new TopicPartition(name, data.partitionIndex()), data.highWatermark());
                }
            }
        }
        return highWatermarks;
    }

    /** Records that were acknowledged were certainly appended. */
    private void countProduce(PendingRequest request, ProduceResponseData response) {
        for (var topic : response.responses()) {
            Object nameOrId = nameOrId(topic.name(), topic);
            for (var partition : topic.partitionResponses()) {
                if (partition.errorCode() == Errors.NONE.code()) {
                    Traffic.Tally tally = producerTally(request.header, nameOrId);
                    int bytes = request.producedBytes.get(new ProducedPartition(nameOrId, partition.index()));
                    tally.uncertainBytes -= bytes;
                    tally.bytes += bytes;
                }
            }
        }
    }

    private void countConsumption(String clientId, FetchResponseData response) {
        if (!response.unknownTaggedFields().isEmpty()) {
            violations.addNow(Invariant.PROTOCOL, "broker " + broker.id() + " sent a tagged Fetch response to " + clientId);
        }
        for (var topic : response.responses()) {
            String name = nameOf(topic);
            if (name != null) {
                topic.partitions().forEach(partition -> countConsumption(clientId, name, partition));
            }
        }
    }

    private void countConsumption(String clientId, String topic, FetchResponseData.PartitionData partition) {
        if (FetchResponse.isPreferredReplica(partition)) {
            TopicPartition name = new TopicPartition(topic, partition.partitionIndex());
            traffic.add(new Traffic.Redirect(VirtualTime.now(), clientId, name, broker.id(), partition.preferredReadReplica()));
        }
        int bytes = FetchResponse.recordsSize(partition);
        Traffic.Tally tally = traffic.tally(server, new Traffic.Flow(Direction.DIRECTION_CONSUME, clientZone.rack(), topic, clientId));
        tally.bytes += bytes;
        if (broker.zone() == clientZone && traffic.zoneOfFirstLeader(topic, partition.partitionIndex()) != clientZone) {
            tally.avoidedBytes += bytes;
        }
    }

    private void countReplication(FetchResponseData response) {
        List<Pointer> pointers = parsePointers(TaggedField.get(response));
        int firstPartition = 0;
        for (var topic : response.responses()) {
            int endPartition = firstPartition + topic.partitions().size();
            long stored = 0;
            for (Pointer pointer : pointers) {
                if (pointer.getPartition() >= firstPartition && pointer.getPartition() < endPartition) {
                    stored += pointer.getSize();
                    reportReplication(topic, topic.partitions().get(pointer.getPartition() - firstPartition),
                            pointer.getBaseOffset() + pointer.getLastOffsetDelta() + 1);
                }
            }
            for (var partition : topic.partitions()) {
                KafkaRecords.endOffset(partition).ifPresent(endOffset -> reportReplication(topic, partition, endOffset));
            }
            firstPartition = endPartition;
            if (stored > 0) {
                traffic.addTopicWithPointers(topic.topicId());
            }
            countReplication(traffic.topicName(topic.topicId()), inlineBytes(topic), stored);
        }
    }

    private void reportReplication(FetchResponseData.FetchableTopicResponse topic, FetchResponseData.PartitionData partition,
            long endOffset) {
        String name = nameOf(topic);
        if (name != null) {
            traffic.responseObserver().onReplication(follower.id(), new TopicPartition(name, partition.partitionIndex()), endOffset);
        }
    }

    private void countReplication(String topic, long inline, long stored) {
        if (topic == null || inline + stored == 0) {
            return;
        }
        Traffic.Tally tally = traffic.tally(server, new Traffic.Flow(Direction.DIRECTION_REPLICATE, clientZone.rack(), topic, ""));
        tally.bytes += inline;
        tally.avoidedBytes += stored;
        traffic.add(new Traffic.Replication(VirtualTime.now(), broker, follower, topic, inline, stored));
    }

    private static List<Pointer> parsePointers(byte[] tag) {
        try {
            return tag == null ? List.of() : FetchResponseTag.parseFrom(tag).getPointersList();
        } catch (IOException e) {
            throw new UncheckedIOException(e);
        }
    }

    private static long inlineBytes(FetchResponseData.FetchableTopicResponse topic) {
        long bytes = 0;
        for (var partition : topic.partitions()) {
            bytes += FetchResponse.recordsSize(partition);
        }
        return bytes;
    }
}
