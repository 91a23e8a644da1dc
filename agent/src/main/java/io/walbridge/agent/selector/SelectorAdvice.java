// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.selector;

import static io.walbridge.agent.hook.KafkaClass.named;
import static io.walbridge.agent.hook.KafkaNames.BUILD_FETCH_REQUEST;
import static io.walbridge.agent.hook.KafkaNames.FETCHER_DO_WORK;
import static io.walbridge.agent.hook.KafkaNames.FETCH_RECORDS;
import static io.walbridge.agent.hook.KafkaNames.FIND_PREFERRED_READ_REPLICA;
import static io.walbridge.agent.hook.KafkaNames.READ_FROM_LOG;
import static io.walbridge.agent.hook.KafkaNames.SEND_RESPONSE;
import static io.walbridge.agent.hook.KafkaNames.SEND_TO_LEADER;

import io.walbridge.agent.hook.HookModule;
import io.walbridge.agent.hook.WovenMethod;
import net.bytebuddy.asm.Advice;
import net.bytebuddy.implementation.bytecode.assign.Assigner;
import org.apache.kafka.clients.ClientResponse;
import org.apache.kafka.common.requests.FetchRequest;

import java.util.List;

/** The advice for the replica selector. Apply it before the relay's, so that it sees a response before the bucket read. */
public final class SelectorAdvice {
    public static final HookModule MODULE = new HookModule("the replica selector", "io.walbridge.agent.selector.SelectorEvents", List.of(
            // A broker reads the partitions of a fetch, chooses a replica for each or reads it, and responds.
            new WovenMethod(READ_FROM_LOG, Reading.class),
            new WovenMethod(FIND_PREFERRED_READ_REPLICA, Selecting.class),
            new WovenMethod(FETCH_RECORDS, PartitionRead.class),
            new WovenMethod(SEND_RESPONSE, Responding.class),
            // A replica fetcher is between two fetches, builds a request, and receives the response.
            new WovenMethod(FETCHER_DO_WORK, BetweenFetches.class),
            new WovenMethod(BUILD_FETCH_REQUEST, FetchBuilt.class),
            new WovenMethod(SEND_TO_LEADER, Received.class),
            // A broker has completed its controlled shutdown, and is about to close its connections.
            new WovenMethod(named("kafka.network.SocketServer").member("stopProcessingRequests"), Disconnecting.class)));

    private SelectorAdvice() {}

    /** Brackets ReplicaManager.readFromLog, which reads all partitions of one fetch request. */
    static final class Reading {
        @Advice.OnMethodEnter(suppress = Throwable.class)
        static void enter(@Advice.Argument(3) boolean isFromPurgatory) throws Throwable {
            SelectorEvents.readStarted(isFromPurgatory);
        }

        @Advice.OnMethodExit(onThrowable = Throwable.class, suppress = Throwable.class)
        static void exit() {
            SelectorEvents.readEnded();
        }
    }

    /** Replaces ReplicaManager.findPreferredReadReplica if the agent has chosen a replica. Otherwise Kafka's method runs. */
    static final class Selecting {
        @Advice.OnMethodEnter(skipOn = Advice.OnNonDefaultValue.class, suppress = Throwable.class)
        static Object enter(@Advice.Argument(0) Object partition, @Advice.Argument(3) long offset) throws Throwable {
            return SelectorEvents.selecting(partition, offset);
        }

        @Advice.OnMethodExit
        static void exit(@Advice.Enter Object decision,
                         @Advice.Return(readOnly = false, typing = Assigner.Typing.DYNAMIC) Object replica) {
            if (decision != null) {
                replica = decision;
            }
        }
    }

    /**
     * Lets the selector replace the result of Partition.fetchRecords. It leaves alone the second read of a fetch that has
     * waited.
     */
    static final class PartitionRead {
        @Advice.OnMethodExit(suppress = Throwable.class)
        static void exit(@Advice.This Object partition, @Advice.Argument(0) Object params,
                         @Advice.Argument(1) FetchRequest.PartitionData data, @Advice.Argument(5) boolean isFirstRead,
                         @Advice.Return(readOnly = false, typing = Assigner.Typing.DYNAMIC) Object info) throws Throwable {
            if (isFirstRead) {
                info = SelectorEvents.partitionRead(partition, params, data, info);
            }
        }
    }

    /**
     * Lets the selector change a response before RequestChannel.sendResponse serializes it. Only one of its overloads has a
     * second argument, which is the response.
     */
    static final class Responding {
        @Advice.OnMethodEnter(suppress = Throwable.class)
        static void enter(@Advice.Argument(0) Object request,
                          @Advice.Argument(value = 1, optional = true) Object response) throws Throwable {
            SelectorEvents.responding(request, response);
        }
    }

    /** Runs on a replica fetcher's thread before each of its fetches, in ReplicaFetcherThread.doWork. */
    static final class BetweenFetches {
        @Advice.OnMethodEnter(suppress = Throwable.class)
        static void enter() throws Throwable {
            SelectorEvents.betweenFetches();
        }
    }

    /**
     * Lets the selector change the result of FetchRequest.Builder.build, which also runs on threads other than replica
     * fetchers.
     */
    static final class FetchBuilt {
        @Advice.OnMethodExit(suppress = Throwable.class)
        static void exit(@Advice.Return Object request) {
            SelectorEvents.fetchBuilt(request);
        }
    }

    /** Passes a leader's response to the selector after BrokerBlockingSender.sendRequest, on the replica fetcher's thread. */
    static final class Received {
        @Advice.OnMethodExit(suppress = Throwable.class)
        static void exit(@Advice.Return ClientResponse response) throws Throwable {
            SelectorEvents.received(response);
        }
    }

    /** Runs before SocketServer.stopProcessingRequests closes the consumers' connections. */
    static final class Disconnecting {
        @Advice.OnMethodEnter(suppress = Throwable.class)
        static void enter() {
            SelectorEvents.disconnecting();
        }
    }
}
