// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.pipelining;

import io.walbridge.agent.hook.HookModule;
import io.walbridge.agent.hook.WovenMethod;
import net.bytebuddy.asm.Advice;
import org.apache.kafka.common.network.KafkaChannel;
import org.apache.kafka.common.network.Selector;

import java.util.Deque;
import java.util.List;

/** The advice for produce pipelining. */
public final class PipelineAdvice {
    private static final String PROCESSOR = "kafka.network.Processor";

    public static final HookModule MODULE = new HookModule("produce pipelining", "io.walbridge.agent.pipelining.PipelineEvents", List.of(
            // A network thread polls its connections.
            new WovenMethod(PROCESSOR, "processNewResponses", BeforePoll.class),
            new WovenMethod(PROCESSOR, "processCompletedReceives", AfterPoll.class),
            // The broker reads a request, appends its records and sends the response.
            new WovenMethod("kafka.network.RequestChannel", "sendRequest", RequestReceived.class),
            new WovenMethod("kafka.server.KafkaApis", "handleProduceRequest", ProduceHandled.class),
            new WovenMethod(PROCESSOR, "dequeueResponse", ResponseDequeued.class),
            // Kafka's mute state machine.
            new WovenMethod(PROCESSOR, "handleChannelMuteEvent", MuteEvent.class),
            new WovenMethod(PROCESSOR, "tryUnmuteChannel", Unmuting.class)));

    private PipelineAdvice() {}

    /** For Processor.processNewResponses. */
    static final class BeforePoll {
        @Advice.OnMethodEnter(suppress = Throwable.class)
        static void enter(@Advice.FieldValue("selector") Selector selector,
                          @Advice.FieldValue("responseQueue") Deque<Object> responseQueue) {
            PipelineEvents.beforePoll(selector, responseQueue);
        }
    }

    /** For Processor.processCompletedReceives. */
    static final class AfterPoll {
        @Advice.OnMethodEnter(suppress = Throwable.class)
        static void enter() throws Throwable {
            PipelineEvents.afterPoll();
        }
    }

    /** For RequestChannel.sendRequest. An exception makes Kafka close the connection, which preserves ordering. */
    static final class RequestReceived {
        @Advice.OnMethodEnter
        static void enter(@Advice.Argument(0) Object request) throws Throwable {
            PipelineEvents.received(request);
        }
    }

    /** For KafkaApis.handleProduceRequest. */
    static final class ProduceHandled {
        @Advice.OnMethodExit(suppress = Throwable.class)
        static void exit(@Advice.Argument(0) Object request) throws Throwable {
            PipelineEvents.appended(request);
        }
    }

    /** For Processor.dequeueResponse. Repeats the original method if the response is held. */
    static final class ResponseDequeued {
        @Advice.OnMethodExit(repeatOn = Advice.OnNonDefaultValue.class)
        static boolean exit(@Advice.Return Object response) throws Throwable {
            return PipelineEvents.hold(response);
        }
    }

    /** For Processor.handleChannelMuteEvent. Skips the original method for a pipelined connection. */
    static final class MuteEvent {
        @Advice.OnMethodEnter(skipOn = Advice.OnNonDefaultValue.class)
        static boolean enter(@Advice.Argument(0) String id, @Advice.Argument(1) KafkaChannel.ChannelMuteEvent event) {
            return PipelineEvents.handleMuteEvent(id, event);
        }
    }

    /** For Processor.tryUnmuteChannel. */
    static final class Unmuting {
        @Advice.OnMethodEnter(skipOn = Advice.OnNonDefaultValue.class)
        static boolean enter(@Advice.Argument(0) String id) {
            return PipelineEvents.staysMuted(id);
        }
    }
}
