// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.pipelining;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.walbridge.agent.broker.BrokerMetadata;
import io.walbridge.agent.hook.StockKafka;
import io.walbridge.agent.hook.Stubs;
import io.walbridge.agent.pipelining.PipelinedConnection.Kind;
import io.walbridge.agent.pipelining.ProducePipelining.SyncSelection;
import org.apache.kafka.common.message.ProduceRequestData;
import org.apache.kafka.common.network.ClientInformation;
import org.apache.kafka.common.network.KafkaChannel;
import org.apache.kafka.common.network.KafkaChannel.ChannelMuteEvent;
import org.apache.kafka.common.network.ListenerName;
import org.apache.kafka.common.network.NetworkReceive;
import org.apache.kafka.common.network.Selector;
import org.apache.kafka.common.protocol.ApiKeys;
import org.apache.kafka.common.requests.ProduceRequest;
import org.apache.kafka.common.requests.RequestAndSize;
import org.apache.kafka.common.requests.RequestContext;
import org.apache.kafka.common.requests.RequestHeader;
import org.apache.kafka.common.security.auth.KafkaPrincipal;
import org.apache.kafka.common.security.auth.SecurityProtocol;
import org.junit.jupiter.api.AutoClose;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;

import java.net.InetAddress;
import java.net.URLClassLoader;
import java.nio.ByteBuffer;
import java.util.ArrayDeque;
import java.util.ArrayList;
import java.util.Deque;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;

/** The test stands in for one network thread and the request handlers, with Kafka's real request and response classes. */
class ProcessorPipelineTest {
    private static final String CONNECTION = "connection";
    private static final String RELAYED = "relayed";
    private static final String SYNC_TOPICS = "sync.topics";
    private static final short PRODUCE_VERSION = 9;
    @AutoClose
    private static final URLClassLoader KAFKA = StockKafka.loaderForRequests();

    private final Deque<Object> responseQueue = new ArrayDeque<>();
    private final List<Object> sent = new ArrayList<>();
    /** The calls that have changed the selector's state. */
    private final List<String> selectorCalls = new ArrayList<>();
    /** The requests that the selector's latest poll has read. */
    private final LinkedHashMap<String, NetworkReceive> receives = new LinkedHashMap<>();
    private boolean isSessionExpired;
    /** Null once the connection is closed. */
    private Object channel;
    private ProducePipelining pipelining;
    private ProcessorPipeline processor;

    @BeforeEach
    void enable() throws Exception {
        Object metadata = Stubs.withAnswers(BrokerMetadata.class, Map.of("hasTopic", arguments -> !arguments[0].equals("sync-unknown")));
        SyncSelection sync = new SyncSelection(SYNC_TOPICS, topic -> topic.startsWith("sync-"));
        pipelining = new ProducePipelining(KAFKA, (BrokerMetadata) metadata, sync);
        pipelining.configureInitial(Map.of());
        pipelining.setRelayedTopics(Set.of(RELAYED));
        channel = Stubs.withMethods(KafkaChannel.class, Set.of("serverAuthenticationSessionExpired"), method -> isSessionExpired);
        Selector selector = (Selector) Stubs.withMethods(Selector.class, Set.of("wakeup", "mute", "unmute", "channel", "closingChannel"),
                this::callSelector);
        Stubs.setFields(selector, Map.of("completedReceives", receives));
        processor = new ProcessorPipeline(pipelining, selector, responseQueue);
    }

    private Object callSelector(String method) {
        if (method.equals("channel")) {
            return channel;
        }
        if (!method.equals("closingChannel")) {
            selectorCalls.add(method);
        }
        return null;
    }

    /** Otherwise the producer's next request would wait for the response, or for the poll's timeout. */
    @Test
    void anAppendWakesTheNetworkThreadAndUnmutesTheConnection() throws Throwable {
        produce(RELAYED);
        assertEquals(List.of("wakeup", "unmute"), selectorCalls);
        assertEquals(0, pipelining.getPipelinedRequests());
        produce(RELAYED);
        assertEquals(1, pipelining.getPipelinedRequests());
    }

    @Test
    void aDirectRequestIsNotPipelinedOnceTheRelayedRequestsHaveCompleted() throws Throwable {
        responseQueue.add(produce(RELAYED));
        sendResponses();
        Object request = produceRequest("direct");
        processor.onReceived(request);
        pipelining.onAppended(request);
        processor.resumeReads();
        assertTrue(processor.staysMuted(CONNECTION));
    }

    @Test
    void aRequestThatIsRejectedBeforeItsAppendIsNotRetained() throws Throwable {
        produce(RELAYED);
        Object rejected = produceRequest(RELAYED);
        processor.onReceived(rejected);
        assertTrue(processor.hold(responseTo(rejected)));
        processor.resumeReads();
        assertFalse(processor.staysMuted(CONNECTION));
        assertEquals(Map.of(), pipelining.awaitingAppend);
    }

    /** Kafka's handler throws for a request with null records. It never responds, and the muted connection stays open. */
    @Test
    void requestsWithoutAResponseDoNotSwitchPipeliningOff() throws Throwable {
        for (int i = 0; i <= ProcessorPipeline.MAX_EXTRA_REQUESTS; i++) {
            Object valid = receiveTwoRequests("hostile-" + i);
            processor.hold(responseTo(valid));
        }
        produce(RELAYED);
    }

    @Test
    void aRequestWithAnOverlongTopicIsNotPipelined() throws Throwable {
        ProduceRequestData data = new ProduceRequestData().setAcks((short) -1);
        data.topicData().add(new ProduceRequestData.TopicProduceData().setName(RELAYED));
        data.topicData().add(new ProduceRequestData.TopicProduceData().setName("x".repeat(250)));
        assertEquals(Kind.OTHER, pipelining.classify(new ProduceRequest(data, PRODUCE_VERSION)));
    }

    @ParameterizedTest
    @CsvSource({"true", "false"})
    void pipeliningPausesWhileTooManyRequestsWait(boolean doesKafkaRespond) throws Throwable {
        Object oldest = receiveTwoRequests("busy-0");
        for (int i = 1; i < ProcessorPipeline.MAX_EXTRA_REQUESTS; i++) {
            receiveTwoRequests("busy-" + i);
        }
        Object late = produceRequest(RELAYED, "late");
        processor.onReceived(late);
        assertFalse(pipelining.awaitingAppend.containsKey(pipelining.requests.context(late)), "the request is pipelined");

        if (doesKafkaRespond) {
            processor.hold(responseTo(oldest));
        } else {
            processor.sweep(System.nanoTime() + ProcessorPipeline.EXTRA_REQUEST_TTL.toNanos());
        }
        produce(RELAYED);
    }

    /** Reads and appends a request, and reads a second one. Returns the first request. */
    private Object receiveTwoRequests(String connection) throws Throwable {
        Object first = produceRequest(RELAYED, connection);
        processor.onReceived(first);
        pipelining.onAppended(first);
        processor.resumeReads();
        processor.onReceived(produceRequest(RELAYED, connection));
        return first;
    }

    @Test
    void aThrottledConnectionIsNotRead() throws Throwable {
        assertFalse(processor.handleMuteEvent(CONNECTION, ChannelMuteEvent.THROTTLE_STARTED), "Kafka handles an untracked connection");
        produce(RELAYED);
        assertTrue(processor.handleMuteEvent(CONNECTION, ChannelMuteEvent.THROTTLE_STARTED));
        assertTrue(processor.staysMuted(CONNECTION));
        processor.handleMuteEvent(CONNECTION, ChannelMuteEvent.THROTTLE_ENDED);
        assertFalse(processor.staysMuted(CONNECTION));
    }

    @ParameterizedTest
    @CsvSource({"true, -1, , SLOW_PRODUCE", "false, -1, , OTHER", "true, 1, , OTHER", "true, -1, transaction, OTHER"})
    void pipelinesOnlyAcksAllOutsideTransactions(boolean isEnabled, short acks, String transactionalId, Kind kind) throws Throwable {
        pipelining.reconfigure(Map.of(ProducePipelining.ENABLE, isEnabled));
        ProduceRequestData data = new ProduceRequestData().setAcks(acks).setTransactionalId(transactionalId);
        data.topicData().add(new ProduceRequestData.TopicProduceData().setName(RELAYED));
        assertEquals(kind, pipelining.classify(new ProduceRequest(data, PRODUCE_VERSION)));
    }

    @ParameterizedTest
    @CsvSource({"sync-orders, SLOW_PRODUCE", "direct, FAST_PRODUCE", "sync-unknown, FAST_PRODUCE"})
    void pipelinesTheExistingSynchronousTopicsWithoutTheRelay(String topic, Kind kind) throws Throwable {
        pipelining.setRelayedTopics(Set.of());
        pipelining.reconfigure(Map.of(SYNC_TOPICS, "sync-.*"));
        assertEquals(kind, pipelining.classify(pipelining.requests.body(produceRequest(topic))));
    }

    /** Kafka would write the handshake's response, or close the connection, ahead of the pending response. */
    @ParameterizedTest
    @CsvSource({"SASL_HANDSHAKE, false", "PRODUCE, true"})
    void reauthenticationWaitsForThePendingResponses(ApiKeys next, boolean hasExpired) throws Throwable {
        Object response = produce(RELAYED);
        assertTrue(receive(ApiKeys.PRODUCE));
        selectorCalls.clear();
        isSessionExpired = hasExpired;
        assertFalse(receive(next));
        assertTrue(processor.staysMuted(CONNECTION));

        responseQueue.add(response);
        sendResponses();
        processor.filterReceives();
        assertEquals(next.id, receives.get(CONNECTION).payload().getShort());
        assertEquals(List.of("mute", "wakeup", "unmute"), selectorCalls);
    }

    @Test
    void dropsARequestWhoseConnectionHasFailedInTheSamePoll() throws Throwable {
        produce(RELAYED);
        channel = null;
        assertFalse(receive(ApiKeys.PRODUCE));
    }

    /** Lets a poll read a request, and returns whether Kafka gets that request. */
    private boolean receive(ApiKeys api) throws Throwable {
        receives.put(CONNECTION, new NetworkReceive(CONNECTION, ByteBuffer.allocate(Short.BYTES).putShort(0, api.id)));
        processor.filterReceives();
        return receives.remove(CONNECTION) != null;
    }

    @ParameterizedTest
    @CsvSource({"0, 1, 2", "0, 2, 1", "1, 0, 2", "1, 2, 0", "2, 0, 1", "2, 1, 0"})
    void sendsResponsesInTheOrderOfTheirRequests(int first, int second, int third) throws Throwable {
        List<Object> responses = List.of(produce(RELAYED), produce("direct"), produce(RELAYED));
        for (int completed : List.of(first, second, third)) {
            responseQueue.add(responses.get(completed));
            sendResponses();
        }
        assertEquals(List.of(0, 1, 2), sent.stream().map(responses::indexOf).toList());
    }

    /** Reads and appends a request, and returns its future response. */
    private Object produce(String topic) throws Throwable {
        Object request = produceRequest(topic);
        processor.onReceived(request);
        assertTrue(processor.staysMuted(CONNECTION), "the next append could overtake this one");
        pipelining.onAppended(request);
        processor.resumeReads();
        assertFalse(processor.staysMuted(CONNECTION));
        return responseTo(request);
    }

    private static Object responseTo(Object request) throws ReflectiveOperationException {
        return KAFKA.loadClass("kafka.network.RequestChannel$NoOpResponse").getConstructor(request.getClass()).newInstance(request);
    }

    private void sendResponses() throws Throwable {
        while (!responseQueue.isEmpty()) {
            Object response = responseQueue.remove();
            if (!processor.hold(response)) {
                sent.add(response);
                processor.handleMuteEvent(CONNECTION, ChannelMuteEvent.RESPONSE_SENT);
            }
        }
    }

    private static Object produceRequest(String topic) throws ReflectiveOperationException {
        return produceRequest(topic, CONNECTION);
    }

    private static Object produceRequest(String topic, String connection) throws ReflectiveOperationException {
        ProduceRequestData data = new ProduceRequestData().setAcks((short) -1);
        data.topicData().add(new ProduceRequestData.TopicProduceData().setName(topic));
        RequestContext context = new RequestContext(new RequestHeader(ApiKeys.PRODUCE, PRODUCE_VERSION, "producer", 0), connection,
                InetAddress.getLoopbackAddress(), KafkaPrincipal.ANONYMOUS, new ListenerName("PLAINTEXT"), SecurityProtocol.PLAINTEXT,
                ClientInformation.EMPTY, false);
        return Stubs.withFields(KAFKA.loadClass("kafka.network.RequestChannel$Request"),
                Map.of("context", context, "bodyAndSize", new RequestAndSize(new ProduceRequest(data, PRODUCE_VERSION), 1)));
    }
}
