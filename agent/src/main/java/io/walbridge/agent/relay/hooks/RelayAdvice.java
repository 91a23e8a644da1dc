// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.relay.hooks;

import static io.walbridge.agent.hook.KafkaClass.named;
import static io.walbridge.agent.hook.KafkaNames.APPEND_TO_FOLLOWER;
import static io.walbridge.agent.hook.KafkaNames.APPEND_TO_LEADER;
import static io.walbridge.agent.hook.KafkaNames.BUILD_FETCH_REQUEST;
import static io.walbridge.agent.hook.KafkaNames.FETCHER_DO_WORK;
import static io.walbridge.agent.hook.KafkaNames.FETCH_RECORDS;
import static io.walbridge.agent.hook.KafkaNames.JAVA_FETCH_STATE;
import static io.walbridge.agent.hook.KafkaNames.SEND_RESPONSE;
import static io.walbridge.agent.hook.KafkaNames.SEND_TO_LEADER;
import static io.walbridge.agent.hook.KafkaNames.UPDATE_FOLLOWER_FETCH_STATE;

import io.walbridge.agent.broker.BrokerAdvice;
import io.walbridge.agent.hook.HookModule;
import io.walbridge.agent.hook.KafkaClass;
import io.walbridge.agent.hook.WovenMethod;
import net.bytebuddy.asm.Advice;
import net.bytebuddy.implementation.bytecode.assign.Assigner;
import org.apache.kafka.clients.ClientResponse;
import org.apache.kafka.common.requests.FetchRequest;

import java.util.List;
import java.util.Optional;

/** The advice for the relay. */
public final class RelayAdvice {
    /** A fetch request that waits for records. The class moved after Kafka 4.4 (KAFKA-19339). */
    private static final KafkaClass DELAYED_FETCH =
            named("kafka.server.DelayedFetch").or("org.apache.kafka.server.purgatory.DelayedFetch");

    public static final HookModule MODULE = new HookModule("the relay", "io.walbridge.agent.relay.hooks.FetcherEvents", List.of(
            // A replica fetcher is between two fetches, builds a request, receives the response, and appends it.
            new WovenMethod(FETCHER_DO_WORK, BetweenFetches.class),
            new WovenMethod(BUILD_FETCH_REQUEST, FetchBuilt.class),
            new WovenMethod(SEND_TO_LEADER, Received.class),
            new WovenMethod(APPEND_TO_FOLLOWER, Appending.class),
            // A leader reads for a fetch, tracks the follower, lets the fetch wait, and responds.
            new WovenMethod(FETCH_RECORDS, ReadingForFetch.class),
            new WovenMethod(UPDATE_FOLLOWER_FETCH_STATE, TrackingFollower.class),
            new WovenMethod(DELAYED_FETCH.member("tryComplete"), CompletingFetch.class),
            new WovenMethod(SEND_RESPONSE, Responding.class),
            BrokerAdvice.APIS_CREATED,
            // A leader has appended a produce request's records.
            new WovenMethod(APPEND_TO_LEADER, Produced.class),
            // A replica fetcher copies the backoff of a partition.
            WovenMethod.optional(JAVA_FETCH_STATE.member("delay"), CopyingBackoff.class)));

    private RelayAdvice() {}

    /**
     * Makes PartitionFetchState.delay return zero for a backoff that has expired, while the relay is enabled. From Kafka 4.0, a
     * truncation copies this delay to the partition's new state, which restarts the backoff. After a leader change, acks=all
     * requests then wait for another second. The relay makes such truncations common.
     */
    static final class CopyingBackoff {
        @Advice.OnMethodExit(suppress = Throwable.class)
        static void exit(@Advice.FieldValue("dueMs") Optional<Long> dueMs,
                         @Advice.Return(readOnly = false) Optional<Long> delay) {
            if (FetcherEvents.isRelayEnabled() && dueMs.isPresent() && dueMs.get() <= System.currentTimeMillis()) {
                delay = Optional.of(0L); // As in stock Kafka, it is still present.
            }
        }
    }

    /** Runs on a replica fetcher's thread before each of its fetches, in ReplicaFetcherThread.doWork. */
    static final class BetweenFetches {
        @Advice.OnMethodEnter(suppress = Throwable.class)
        static void enter() {
            FetcherEvents.betweenFetches();
        }
    }

    /** Lets a follower add its tagged field to the result of FetchRequest.Builder.build. */
    static final class FetchBuilt {
        @Advice.OnMethodExit(suppress = Throwable.class)
        static void exit(@Advice.Return Object request) {
            FetcherEvents.fetchBuilt(request);
        }
    }

    /**
     * Passes a leader's response to the relay after BrokerBlockingSender.sendRequest, on the replica fetcher's thread. The
     * relay replaces its pointers with records before Kafka processes it.
     */
    static final class Received {
        @Advice.OnMethodExit(suppress = Throwable.class)
        static void exit(@Advice.Return ClientResponse response) {
            FetcherEvents.received(response);
        }
    }

    /** Replaces Partition.appendRecordsToFollowerOrFutureReplica if the agent has appended the records itself. */
    static final class Appending {
        @Advice.OnMethodEnter(skipOn = Advice.OnNonDefaultValue.class, suppress = Throwable.class)
        static Object enter(@Advice.This Object partition, @Advice.Argument(0) Object records,
                            @Advice.Argument(2) int leaderEpoch) throws Throwable {
            return FetcherEvents.appending(partition, records, leaderEpoch);
        }

        @Advice.OnMethodExit
        static void exit(@Advice.Enter Object appended,
                         @Advice.Return(readOnly = false, typing = Assigner.Typing.DYNAMIC) Object result) {
            if (appended != null) {
                result = appended;
            }
        }
    }

    /**
     * Limits how much Partition.fetchRecords reads for a follower, and passes the result to the relay. The method also serves
     * consumers, for which the advice changes nothing.
     */
    static final class ReadingForFetch {
        @Advice.OnMethodEnter(suppress = Throwable.class)
        static Object enter(@Advice.This Object partition, @Advice.Argument(0) Object params,
                            @Advice.Argument(1) FetchRequest.PartitionData data,
                            @Advice.Argument(value = 3, readOnly = false) int maxBytes,
                            @Advice.Argument(value = 4, readOnly = false) boolean minOneMessage,
                            @Advice.Argument(5) boolean isFirstRead) throws Throwable {
            Object read = FetcherEvents.reading(partition, params, data, isFirstRead);
            if (read != null) {
                maxBytes = FetcherEvents.readBytes(read, maxBytes);
                minOneMessage = minOneMessage && maxBytes > 0;
            }
            return read;
        }

        @Advice.OnMethodExit(onThrowable = Throwable.class, suppress = Throwable.class)
        static void exit(@Advice.Enter Object read, @Advice.Return Object info) throws Throwable {
            if (read != null) {
                FetcherEvents.read(read, info);
            }
        }
    }

    /**
     * Makes Partition.updateFollowerFetchState compare a follower with the offset that the leader has offered to it, instead
     * of the log end offset. Records that the leader withholds until their upload must not count as the follower's lag.
     */
    static final class TrackingFollower {
        @Advice.OnMethodEnter(suppress = Throwable.class)
        static void enter(@Advice.This Object partition,
                          @Advice.Argument(value = 4, readOnly = false) long leaderEndOffset) {
            leaderEndOffset = FetcherEvents.offeredEnd(partition, leaderEndOffset);
        }
    }

    /**
     * Skips DelayedFetch.tryComplete while a follower's records are withheld. The method then returns false, and the fetch
     * waits.
     */
    static final class CompletingFetch {
        @Advice.OnMethodEnter(skipOn = Advice.OnNonDefaultValue.class, suppress = Throwable.class)
        static boolean enter(@Advice.FieldValue("params") Object params) throws Throwable {
            return FetcherEvents.mustWait(params);
        }
    }

    /**
     * Lets a leader add pointers to a response before RequestChannel.sendResponse serializes it. Only one of its overloads has
     * a second argument, which is the response.
     */
    static final class Responding {
        @Advice.OnMethodEnter(suppress = Throwable.class)
        static void enter(@Advice.Argument(0) Object request,
                          @Advice.Argument(value = 1, optional = true) Object response) throws Throwable {
            FetcherEvents.responding(request, response);
        }
    }

    /** Measures a topic's traffic after Partition.appendRecordsToLeader has succeeded. */
    static final class Produced {
        @Advice.OnMethodExit(suppress = Throwable.class)
        static void exit(@Advice.This Object partition, @Advice.Argument(0) Object records,
                         @Advice.Argument(1) Enum<?> origin) throws Throwable {
            FetcherEvents.produced(partition, records, origin);
        }
    }
}
