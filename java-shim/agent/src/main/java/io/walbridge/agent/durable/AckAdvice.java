// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.durable;

import io.walbridge.agent.broker.BrokerAdvice;
import io.walbridge.agent.hook.HookModule;
import io.walbridge.agent.hook.WovenMethod;
import net.bytebuddy.asm.Advice;
import net.bytebuddy.implementation.bytecode.assign.Assigner;
import org.apache.kafka.common.Node;
import org.apache.kafka.common.message.BrokerRegistrationRequestData;
import org.apache.kafka.common.protocol.Errors;

import java.io.File;
import java.util.Collection;
import java.util.List;
import java.util.Optional;

/** The advice for durable acks. */
public final class AckAdvice {
    static final String HIGH_WATERMARK = "maybeIncrementHighWatermark";

    public static final HookModule MODULE = new HookModule("durable acks", "io.walbridge.agent.durable.AckEvents", List.of(
            // A client's records are about to be appended.
            new WovenMethod("kafka.cluster.Partition", "appendRecordsToLeader", Appending.class),
            // A client reads or deletes records.
            new WovenMethod("kafka.cluster.Partition", "checkCurrentLeaderEpoch", Reading.class),
            new WovenMethod("kafka.cluster.Partition", "deleteRecordsOnLeader", Modifying.class),
            // The broker reports the log directories of its replicas.
            new WovenMethod("org.apache.kafka.server.AssignmentsManager", "sendAssignments",
                    AssigningDirectories.class),
            // A waiting produce request may complete.
            new WovenMethod("kafka.cluster.Partition", "checkEnoughReplicasReachOffset",
                    Acknowledging.class),
            // The broker loads a log directory with a DurableMarker.
            new WovenMethod("org.apache.kafka.storage.internals.log.LogFileUtils", "isIndexFile",
                    LoadingFile.class),
            // The broker may have been unfenced, or its configuration may have changed. Elections come first.
            new WovenMethod(BrokerAdvice.REPLICA_MANAGER, "applyDelta", MetadataPublished.class),
            new WovenMethod("kafka.server.metadata.BrokerMetadataPublisher", "onMetadataUpdate",
                    MetadataPublished.class),
            // The log appends them, or its high watermark is about to rise. The class moved in 4.1.
            new WovenMethod("kafka.log.UnifiedLog", "appendAsLeader", Modifying.class),
            new WovenMethod("org.apache.kafka.storage.internals.log.UnifiedLog", "appendAsLeader",
                    Modifying.class),
            new WovenMethod("kafka.log.UnifiedLog", HIGH_WATERMARK, RaisingHighWatermark.class),
            new WovenMethod("org.apache.kafka.storage.internals.log.UnifiedLog", HIGH_WATERMARK,
                    RaisingHighWatermark.class),
            // The transaction coordinator looks up the destination of a marker. The class moved here in 4.3.
            new WovenMethod("org.apache.kafka.metadata.KRaftMetadataCache", "getPartitionLeaderEndpoint",
                    FindingLeader.class),
            // The broker registers, and later asks to be unfenced. The second class moved in 4.3.
            new WovenMethod("org.apache.kafka.common.requests.BrokerRegistrationRequest$Builder", "<init>",
                    Registering.class),
            new WovenMethod("kafka.server.BrokerLifecycleManager", "setReadyToUnfence", Unfencing.class),
            new WovenMethod("org.apache.kafka.server.BrokerLifecycleManager", "setReadyToUnfence",
                    Unfencing.class)));

    private AckAdvice() {}

    /** For Partition.appendRecordsToLeader. Skips the original method if the append is rejected. */
    static final class Appending {
        @Advice.OnMethodEnter(skipOn = Advice.OnNonDefaultValue.class, suppress = Throwable.class)
        static RuntimeException enter(@Advice.This Object partition, @Advice.Argument(1) Enum<?> origin,
                                      @Advice.Argument(2) int requiredAcks) {
            return AckEvents.appendError(partition, origin, requiredAcks);
        }

        @Advice.OnMethodExit(onThrowable = Throwable.class)
        static void exit(@Advice.This Object partition, @Advice.Enter RuntimeException error,
                         @Advice.Thrown(readOnly = false) Throwable thrown) {
            if (error != null) {
                thrown = error;
            } else if (thrown != null) {
                thrown = AckEvents.appendFailure(partition, thrown);
            }
        }
    }

    /** For Partition.checkCurrentLeaderEpoch, which precedes every read by a client or a follower. */
    static final class Reading {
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
        @Advice.OnMethodEnter
        static void enter(@Advice.This Object partitionOrLog) {
            AckEvents.checkRecovered(partitionOrLog);
        }
    }

    /** For AssignmentsManager.sendAssignments. */
    static final class AssigningDirectories {
        @Advice.OnMethodEnter(suppress = Throwable.class)
        static void enter(@Advice.Argument(value = 0, readOnly = false) long brokerEpoch) {
            brokerEpoch = AckEvents.ownBrokerEpoch(brokerEpoch);
        }
    }

    /** For Partition.checkEnoughReplicasReachOffset, which decides whether a waiting produce request completes. */
    static final class Acknowledging {
        @Advice.OnMethodExit
        static void exit(@Advice.This Object partition,
                         @Advice.Return(readOnly = false, typing = Assigner.Typing.DYNAMIC) Object result) {
            result = AckEvents.produceResult(partition, result);
        }
    }

    /** For LogFileUtils.isIndexFile. */
    static final class LoadingFile {
        @Advice.OnMethodExit
        static void exit(@Advice.Argument(0) File file, @Advice.Return(readOnly = false) boolean isIndex) {
            isIndex = isIndex && !AckEvents.isMarker(file);
        }
    }

    /** For ReplicaManager.applyDelta and BrokerMetadataPublisher.onMetadataUpdate. */
    static final class MetadataPublished {
        @Advice.OnMethodExit(suppress = Throwable.class, onThrowable = Throwable.class)
        static void exit() {
            AckEvents.metadataApplied();
        }
    }

    /** For UnifiedLog.maybeIncrementHighWatermark. */
    static final class RaisingHighWatermark {
        @Advice.OnMethodEnter(suppress = Throwable.class)
        static void enter(@Advice.This Object log,
                          @Advice.Argument(value = 0, readOnly = false, typing = Assigner.Typing.DYNAMIC) Object to) {
            to = AckEvents.capHighWatermark(log, to);
        }
    }

    /** For KRaftMetadataCache.getPartitionLeaderEndpoint. */
    static final class FindingLeader {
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
        @Advice.OnMethodEnter(suppress = Throwable.class)
        static void enter() {
            AckEvents.awaitDirectoryAssignments();
        }
    }
}
