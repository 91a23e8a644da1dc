// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.pipelining;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.walbridge.agent.broker.Requests;
import io.walbridge.agent.hook.StockKafka;
import io.walbridge.agent.hook.Stubs;
import org.apache.kafka.common.Uuid;
import org.apache.kafka.common.message.ProduceRequestData;
import org.apache.kafka.common.network.ClientInformation;
import org.apache.kafka.common.network.KafkaChannel;
import org.apache.kafka.common.network.KafkaChannel.ChannelMuteEvent;
import org.apache.kafka.common.network.ListenerName;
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
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;

import java.net.InetAddress;
import java.net.URLClassLoader;
import java.util.ArrayDeque;
import java.util.ArrayList;
import java.util.Deque;
import java.util.List;
import java.util.Map;
import java.util.Set;

/** The test stands in for one network thread and the request handlers, with Kafka's real request and response classes. */
class ProcessorPipelineTest {
    private static final String CONNECTION = "connection";
    private static final String RELAYED = "relayed";
    private static final short PRODUCE_VERSION = 9;
    @AutoClose
    private static final URLClassLoader KAFKA = StockKafka.loaderForRequests();

    private final Deque<Object> responseQueue = new ArrayDeque<>();
    private final List<Object> sent = new ArrayList<>();
    private ProducePipelining pipelining;
    private ProcessorPipeline processor;

    @BeforeEach
    void enable() throws Exception {
        pipelining = new ProducePipelining(KAFKA, new Requests(KAFKA));
        pipelining.setEnabled(true);
        pipelining.setTopics(Map.of(Uuid.randomUuid(), RELAYED));
        Object channel = Stubs.allocate(KafkaChannel.class);
        Selector selector = (Selector) Stubs.withMethods(Selector.class, Set.of("wakeup", "unmute", "channel", "closingChannel"),
                method -> method.equals("channel") ? channel : null);
        processor = new ProcessorPipeline(pipelining, selector, responseQueue);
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
        ProduceRequestData data = new ProduceRequestData().setAcks((short) -1);
        data.topicData().add(new ProduceRequestData.TopicProduceData().setName(topic));
        RequestContext context = new RequestContext(new RequestHeader(ApiKeys.PRODUCE, PRODUCE_VERSION, "producer", 0), CONNECTION,
                InetAddress.getLoopbackAddress(), KafkaPrincipal.ANONYMOUS, new ListenerName("PLAINTEXT"), SecurityProtocol.PLAINTEXT,
                ClientInformation.EMPTY, false);
        return Stubs.withFields(KAFKA.loadClass("kafka.network.RequestChannel$Request"),
                Map.of("context", context, "bodyAndSize", new RequestAndSize(new ProduceRequest(data, PRODUCE_VERSION), 1)));
    }
}
