// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.pipelining;

import static io.walbridge.agent.hook.KafkaClass.named;
import static io.walbridge.agent.hook.KafkaNames.KAFKA_APIS;
import static io.walbridge.agent.hook.KafkaNames.REQUEST_CHANNEL;
import static io.walbridge.agent.hook.KafkaNames.UNIFIED_LOG;

import io.walbridge.agent.hook.HookModule;
import io.walbridge.agent.hook.KafkaClass;
import io.walbridge.agent.hook.KafkaMember;
import io.walbridge.agent.hook.WovenMethod;
import net.bytebuddy.asm.Advice;
import org.apache.kafka.common.network.KafkaChannel;
import org.apache.kafka.common.network.Selector;

import java.util.Deque;
import java.util.List;

/** The advice for produce pipelining. */
public final class PipelineAdvice {
    static final KafkaMember VALIDATE_SEQUENCE = UNIFIED_LOG.member("analyzeAndValidateProducerState");

    private static final KafkaClass PROCESSOR = named("kafka.network.Processor");

    public static final HookModule MODULE = new HookModule("produce pipelining", "io.walbridge.agent.pipelining.PipelineEvents", List.of(
            // A network thread polls its connections.
            new WovenMethod(PROCESSOR.member("processNewResponses"), BeforePoll.class),
            new WovenMethod(PROCESSOR.member("processCompletedReceives"), AfterPoll.class),
            // The broker reads a request, appends its records and sends the response.
            new WovenMethod(REQUEST_CHANNEL.member("sendRequest"), RequestReceived.class),
            new WovenMethod(KAFKA_APIS.member("handleProduceRequest"), ProduceHandled.class),
            new WovenMethod(PROCESSOR.member("dequeueResponse"), ResponseDequeued.class),
            // Kafka mutes a connection, which means that it stops reading from it, while a request is pending.
            new WovenMethod(PROCESSOR.member("handleChannelMuteEvent"), MuteEvent.class),
            new WovenMethod(PROCESSOR.member("tryUnmuteChannel"), Unmuting.class),
            // A log checks whether a batch is a retry.
            new WovenMethod(VALIDATE_SEQUENCE, ValidatingSequence.class)));

    private PipelineAdvice() {}

    /** Runs before Processor.processNewResponses, which precedes each poll of a network thread. */
    static final class BeforePoll {
        @Advice.OnMethodEnter(suppress = Throwable.class)
        static void enter(@Advice.FieldValue("selector") Selector selector,
                          @Advice.FieldValue("responseQueue") Deque<Object> responseQueue) {
            PipelineEvents.beforePoll(selector, responseQueue);
        }
    }

    /** Runs before Processor.processCompletedReceives, which follows each poll of a network thread. */
    static final class AfterPoll {
        @Advice.OnMethodEnter(suppress = Throwable.class)
        static void enter() throws Throwable {
            PipelineEvents.afterPoll();
        }
    }

    /**
     * Runs before RequestChannel.sendRequest queues a request for the handlers. It does not suppress an exception: Kafka then
     * closes the connection, which preserves the order of its requests.
     */
    static final class RequestReceived {
        @Advice.OnMethodEnter
        static void enter(@Advice.Argument(0) Object request) throws Throwable {
            PipelineEvents.received(request);
        }
    }

    /** Runs after KafkaApis.handleProduceRequest, when the records are in the leader's log but may not be replicated yet. */
    static final class ProduceHandled {
        @Advice.OnMethodExit(suppress = Throwable.class)
        static void exit(@Advice.Argument(0) Object request) throws Throwable {
            PipelineEvents.appended(request);
        }
    }

    /**
     * Holds back the result of Processor.dequeueResponse if an earlier response of its connection is still pending. The method
     * is then repeated, and returns the next response.
     */
    static final class ResponseDequeued {
        @Advice.OnMethodExit(repeatOn = Advice.OnNonDefaultValue.class)
        static boolean exit(@Advice.Return Object response) throws Throwable {
            return PipelineEvents.hold(response);
        }
    }

    /** Skips Processor.handleChannelMuteEvent for a pipelined connection, whose state the agent keeps itself. */
    static final class MuteEvent {
        @Advice.OnMethodEnter(skipOn = Advice.OnNonDefaultValue.class)
        static boolean enter(@Advice.Argument(0) String connectionId,
                             @Advice.Argument(1) KafkaChannel.ChannelMuteEvent event) {
            return PipelineEvents.handleMuteEvent(connectionId, event);
        }
    }

    /** Skips Processor.tryUnmuteChannel while the broker must not read another request from the connection. */
    static final class Unmuting {
        @Advice.OnMethodEnter(skipOn = Advice.OnNonDefaultValue.class)
        static boolean enter(@Advice.Argument(0) String connectionId) {
            return PipelineEvents.staysMuted(connectionId);
        }
    }

    /**
     * Runs under the log's lock, around UnifiedLog.analyzeAndValidateProducerState, which checks whether a batch is a duplicate.
     * Kafka turns the lookup's TimeoutException into the producer's error.
     */
    static final class ValidatingSequence {
        @Advice.OnMethodEnter(suppress = Error.class)
        static Deque<Object> enter(@Advice.This Object log, @Advice.Argument(1) Object records, @Advice.Argument(2) Object origin) {
            return PipelineEvents.validatingSequence(log, records, origin);
        }

        @Advice.OnMethodExit(onThrowable = Throwable.class, suppress = Throwable.class)
        static void exit(@Advice.Enter Deque<Object> batchesWithOriginal) {
            if (batchesWithOriginal != null) {
                batchesWithOriginal.removeFirst();
            }
        }
    }
}
