// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.kafka;

import net.bytebuddy.asm.Advice;
import net.bytebuddy.implementation.bytecode.assign.Assigner;
import org.apache.kafka.clients.ClientResponse;
import org.apache.kafka.common.Node;
import org.apache.kafka.common.config.ConfigDef;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.message.BrokerRegistrationRequestData;
import org.apache.kafka.common.message.DescribeConfigsResponseData.DescribeConfigsResourceResult;
import org.apache.kafka.common.network.KafkaChannel;
import org.apache.kafka.common.network.Selector;
import org.apache.kafka.common.protocol.Errors;
import org.apache.kafka.common.requests.FetchRequest;

import java.io.File;
import java.util.Collection;
import java.util.Deque;
import java.util.Map;
import java.util.Optional;

/** Byte Buddy advice, which is inlined into the broker methods listed in {@link KafkaHooks}. */
final class Advices {
    private Advices() {}

    /** For the constructors of ReplicaManager. */
    static final class Created {
        @Advice.OnMethodExit(suppress = Throwable.class)
        static void exit(@Advice.This Object replicaManager, @Advice.AllArguments Object[] arguments) {
            BrokerEvents.created(replicaManager, arguments);
        }
    }

    /** For ReplicaManager.applyDelta. */
    static final class DeltaApplied {
        @Advice.OnMethodExit(suppress = Throwable.class, onThrowable = Throwable.class)
        static void exit() {
            BrokerEvents.deltaApplied();
            // Not a separate advice: if AckEvents cannot be linked, this class must still be woven to halt the broker.
            AckEvents.metadataApplied();
        }
    }

    /** For BrokerMetadataPublisher.onMetadataUpdate. */
    static final class MetadataPublished {
        private MetadataPublished() {}

        @Advice.OnMethodExit(suppress = Throwable.class)
        static void exit() {
            AckEvents.metadataApplied();
        }
    }

    /** For BrokerServer.shutdown. */
    static final class ShutdownRequested {
        private ShutdownRequested() {}

        @Advice.OnMethodEnter(suppress = Throwable.class)
        static void enter() {
            BrokerEvents.shutdownRequested();
        }
    }

    /** For ReplicaManager.shutdown. */
    static final class ShuttingDown {
        @Advice.OnMethodEnter(suppress = Throwable.class)
        static void enter() {
            BrokerEvents.shuttingDown();
        }
    }

    /** For Partition.appendRecordsToLeader. */
    static final class Appended {
        @Advice.OnMethodExit(suppress = Throwable.class)
        static void exit(@Advice.This Object partition) {
            BrokerEvents.appended(partition);
        }
    }

    /** For Partition.appendRecordsToLeader. Skips the original method if the append is rejected. */
    static final class Appending {
        private Appending() {}

        @Advice.OnMethodEnter(skipOn = Advice.OnNonDefaultValue.class, suppress = Throwable.class)
        static RuntimeException enter(@Advice.This Object partition, @Advice.Argument(1) Enum<?> origin,
                                      @Advice.Argument(2) int requiredAcks) {
            return AckEvents.appendError(partition, origin, requiredAcks);
        }

        @Advice.OnMethodExit(onThrowable = Throwable.class)
        static void exit(@Advice.Enter RuntimeException error, @Advice.Thrown(readOnly = false) Throwable thrown) {
            if (error != null) {
                thrown = error;
            }
        }
    }

    /** For Partition.checkCurrentLeaderEpoch, which precedes every read by a client or a follower. */
    static final class Reading {
        private Reading() {}

        @Advice.OnMethodExit
        static void exit(@Advice.This Object partition, @Advice.Return(readOnly = false) Errors error) {
            if (error == Errors.NONE && AckEvents.isRecovering(partition)) {
                error = Errors.NOT_LEADER_OR_FOLLOWER;
            }
        }
    }

    /**
     * For Partition.deleteRecordsOnLeader and UnifiedLog.appendAsLeader. Unlike {@link Appending}, the latter runs
     * under the lock that excludes leader changes.
     */
    static final class Modifying {
        private Modifying() {}

        @Advice.OnMethodEnter
        static void enter(@Advice.This Object partitionOrLog) {
            AckEvents.checkRecovered(partitionOrLog);
        }
    }

    /** For AssignmentsManager.sendAssignments. */
    static final class AssigningDirectories {
        private AssigningDirectories() {}

        @Advice.OnMethodEnter(suppress = Throwable.class)
        static void enter(@Advice.Argument(value = 0, readOnly = false) long brokerEpoch) {
            brokerEpoch = AckEvents.ownBrokerEpoch(brokerEpoch);
        }
    }

    /** For Partition.checkEnoughReplicasReachOffset, which decides whether a waiting produce request completes. */
    static final class Acknowledging {
        private Acknowledging() {}

        @Advice.OnMethodExit
        static void exit(@Advice.This Object partition,
                         @Advice.Return(readOnly = false, typing = Assigner.Typing.DYNAMIC) Object result) {
            result = AckEvents.produceResult(partition, result);
        }
    }

    /** For LogFileUtils.isIndexFile. */
    static final class LoadingFile {
        private LoadingFile() {}

        @Advice.OnMethodExit
        static void exit(@Advice.Argument(0) File file, @Advice.Return(readOnly = false) boolean isIndex) {
            isIndex = isIndex && !AckEvents.isMarker(file);
        }
    }

    /** For UnifiedLog.maybeIncrementHighWatermark. */
    static final class RaisingHighWatermark {
        private RaisingHighWatermark() {}

        @Advice.OnMethodEnter(suppress = Throwable.class)
        static void enter(@Advice.This Object log,
                          @Advice.Argument(value = 0, readOnly = false, typing = Assigner.Typing.DYNAMIC) Object to) {
            to = AckEvents.capHighWatermark(log, to);
        }
    }

    /** For KRaftMetadataCache.getPartitionLeaderEndpoint. */
    static final class FindingLeader {
        private FindingLeader() {}

        @Advice.OnMethodExit(suppress = Throwable.class)
        static void exit(@Advice.Argument(0) String topic, @Advice.Argument(1) int partition,
                         @Advice.Return(readOnly = false) Optional<Node> leader) {
            if (leader.isEmpty() && AckEvents.isLeaderless(topic, partition)) {
                leader = Optional.of(Node.noNode());
            }
        }
    }

    /** For the constructor of BrokerRegistrationRequest.Builder. Every broker's metadata gets the registration. */
    static final class Registering {
        private Registering() {}

        @Advice.OnMethodEnter(suppress = Throwable.class)
        static void enter(@Advice.Argument(0) BrokerRegistrationRequestData request) {
            if (AckEvents.isActive()) {
                // Not through the collection's own type, because its superclass moved in 4.4.
                Collection<BrokerRegistrationRequestData.Feature> features = request.features();
                features.add(new BrokerRegistrationRequestData.Feature().setName(AckEvents.FEATURE)
                        .setMaxSupportedVersion((short) 1));
            }
        }
    }

    /** For BrokerLifecycleManager.setReadyToUnfence. */
    static final class Unfencing {
        private Unfencing() {}

        @Advice.OnMethodEnter(suppress = Throwable.class)
        static void enter() {
            AckEvents.awaitDirectoryAssignments();
        }
    }

    /** For FetchRequest.Builder.build. */
    static final class FetchBuilt {
        @Advice.OnMethodExit(suppress = Throwable.class)
        static void exit(@Advice.Return Object request) {
            FetcherEvents.fetchBuilt(request);
        }
    }

    /** For BrokerBlockingSender.sendRequest, on the fetcher's thread. */
    static final class Received {
        @Advice.OnMethodExit(suppress = Throwable.class)
        static void exit(@Advice.Return ClientResponse response) {
            FetcherEvents.received(response);
        }
    }

    /** For Partition.fetchRecords, which also serves consumers. */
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

    /** For Partition.updateFollowerFetchState. Withheld records must not count as the follower's lag. */
    static final class TrackingFollower {
        @Advice.OnMethodEnter(suppress = Throwable.class)
        static void enter(@Advice.This Object partition,
                          @Advice.Argument(value = 4, readOnly = false) long leaderEndOffset) {
            leaderEndOffset = FetcherEvents.offeredEnd(partition, leaderEndOffset);
        }
    }

    /** For DelayedFetch.tryComplete, which returns false if it is skipped. */
    static final class CompletingFetch {
        @Advice.OnMethodEnter(skipOn = Advice.OnNonDefaultValue.class, suppress = Throwable.class)
        static boolean enter(@Advice.FieldValue("params") Object params) throws Throwable {
            return FetcherEvents.mustWait(params);
        }
    }

    /** For RequestChannel.sendResponse. One of its overloads has the request and the response. */
    static final class Responding {
        @Advice.OnMethodEnter(suppress = Throwable.class)
        static void enter(@Advice.Argument(0) Object request,
                          @Advice.Argument(value = 1, optional = true) Object response) throws Throwable {
            FetcherEvents.responding(request, response);
        }
    }

    /** For the constructor of KafkaApis. */
    static final class ApisCreated {
        @Advice.OnMethodExit(suppress = Throwable.class)
        static void exit(@Advice.This Object apis) {
            FetcherEvents.apisCreated(apis);
        }
    }

    /** For ReplicaFetcherThread.doWork. */
    static final class BetweenFetches {
        @Advice.OnMethodEnter(suppress = Throwable.class)
        static void enter() {
            FetcherEvents.betweenFetches();
        }
    }

    /** For Partition.appendRecordsToLeader. */
    static final class Produced {
        @Advice.OnMethodExit(suppress = Throwable.class)
        static void exit(@Advice.This Object partition, @Advice.Argument(0) Object records,
                         @Advice.Argument(2) int requiredAcks) throws Throwable {
            FetcherEvents.produced(partition, records, requiredAcks);
        }
    }

    /**
     * For PartitionFetchState.delay. From Kafka 4.1, a truncation restarts the partition's expired backoff, which delays
     * acks=all requests by another second after a leader change. The relay makes such truncations common.
     */
    static final class CopyingBackoff {
        @Advice.OnMethodExit(suppress = Throwable.class)
        static void exit(@Advice.FieldValue("dueMs") Optional<Long> dueMs,
                         @Advice.Return(readOnly = false) Optional<Long> delay) {
            if (dueMs.isPresent() && dueMs.get() <= System.currentTimeMillis()) {
                delay = Optional.empty();
            }
        }
    }

    /** For the end of LogConfig's static initializer. */
    static final class Defined {
        @Advice.OnMethodExit(suppress = Throwable.class)
        static void exit(@Advice.FieldValue("CONFIG") ConfigDef settings) {
            ConfigEvents.topicConfigsDefined(settings);
        }
    }

    /** For KafkaConfig.configType. */
    static final class FindingType {
        @Advice.OnMethodExit(suppress = Throwable.class)
        static void exit(@Advice.Argument(0) String name,
                         @Advice.Return(readOnly = false, typing = Assigner.Typing.DYNAMIC) Object type)
                throws ReflectiveOperationException {
            type = ConfigEvents.type(name, type);
        }
    }

    /** For ConfigHelper.createBrokerConfigEntry. */
    static final class BrokerConfigDescribed {
        @Advice.OnMethodExit(suppress = Throwable.class)
        static void exit(@Advice.Argument(2) boolean includeDocumentation,
                         @Advice.Return DescribeConfigsResourceResult entry) {
            ConfigEvents.brokerConfigDescribed(entry, includeDocumentation);
        }
    }

    /** For ConfigHelper.createTopicConfigEntry. */
    static final class TopicConfigDescribed {
        @Advice.OnMethodExit(suppress = Throwable.class)
        static void exit(@Advice.Return DescribeConfigsResourceResult entry) {
            ConfigEvents.topicConfigDescribed(entry);
        }
    }

    /** For ConfigAdminManager.validateBrokerConfigChange. A LinkageError must not block Kafka's own changes. */
    static final class Altering {
        @Advice.OnMethodEnter(suppress = LinkageError.class)
        static void enter(@Advice.Argument(0) Object resource) {
            ConfigEvents.altering(resource);
        }
    }

    /** For both overloads of ControllerConfigurationValidator.validate. */
    static final class Validating {
        @Advice.OnMethodEnter(suppress = LinkageError.class)
        static void enter(@Advice.Argument(0) ConfigResource resource,
                          @Advice.Argument(value = 1, optional = true) Map<String, String> after,
                          @Advice.Argument(value = 2, optional = true) Map<String, String> before) {
            ConfigEvents.validating(resource, after, before);
        }
    }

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
