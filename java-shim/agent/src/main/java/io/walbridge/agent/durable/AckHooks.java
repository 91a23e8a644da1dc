// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.durable;

import io.walbridge.agent.broker.BrokerAdvice;
import io.walbridge.agent.hook.HookMismatchException;
import io.walbridge.agent.hook.HookResolver;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.Uuid;

import java.io.File;
import java.lang.invoke.MethodHandle;
import java.util.Optional;
import java.util.concurrent.locks.ReentrantReadWriteLock;

/** The members of Kafka that durable acks use, besides the {@link LogHooks}. */
public final class AckHooks extends HookResolver {
    public final Class<?> partition = type(BrokerAdvice.PARTITION);
    private final Class<?> unifiedLog = unifiedLogType();
    private final Class<?> logOffset = type("org.apache.kafka.storage.internals.log.LogOffsetMetadata");
    public final MethodHandle unknownOffset = getter(logOffset, "UNKNOWN_OFFSET_METADATA", logOffset);
    public final MethodHandle logName = method(unifiedLog, "topicPartition", TopicPartition.class);
    public final MethodHandle logDirectory = method(unifiedLog, "dir", File.class);
    public final MethodHandle flush = method(unifiedLog, "flush", void.class, boolean.class);
    public final MethodHandle onlinePartition =
            method(type(BrokerAdvice.REPLICA_MANAGER), "onlinePartition", type("scala.Option"), TopicPartition.class);
    public final MethodHandle leaderIsrUpdateLock =
            method(partition, "leaderIsrUpdateLock", ReentrantReadWriteLock.class);
    public final MethodHandle raiseHighWatermark =
            method(partition, "maybeIncrementLeaderHW", boolean.class, unifiedLog, long.class);
    public final MethodHandle truncate = method(partition, "truncateTo", void.class, long.class, boolean.class);
    /** The last parameter of restart is a scala.Option in 4.0, and later an Optional. This returns an empty one. */
    public final MethodHandle sameLogStart = method(partition, "truncateFullyAndStartAt$default$3", Object.class);
    public final MethodHandle restart;
    public final MethodHandle nextOffset =
            method(type("org.apache.kafka.storage.internals.log.LogSegment"), "readNextOffset", long.class);
    public final MethodHandle some = method(type("scala.Option"), "apply", type("scala.Option"), Object.class);
    public final MethodHandle setEpochStart =
            method(partition, "leaderEpochStartOffsetOpt_$eq", void.class, type("scala.Option"));
    public final MethodHandle futureLogLock = getter(partition, "futureLogLock", Object.class);
    public final MethodHandle appendAsFollower = method(partition, "appendRecordsToFollowerOrFutureReplica",
            type("scala.Option"), recordType("MemoryRecords"), boolean.class, int.class);
    public final MethodHandle assignEpochStart =
            method(unifiedLog, "assignEpochStartOffset", void.class, int.class, long.class);
    public final MethodHandle completeDelayedRequests = method(partition, "tryCompleteDelayedRequests", void.class);
    public final Class<?> tuple = type("scala.Tuple2");

    // The replicas in the metadata.
    private final Class<?> brokerRegistration = type("org.apache.kafka.metadata.BrokerRegistration");
    private final Class<?> partitionRegistration = type("org.apache.kafka.metadata.PartitionRegistration");
    final MethodHandle replicas = getter(partitionRegistration, "replicas", int[].class);
    final MethodHandle directories = getter(partitionRegistration, "directories", Uuid[].class);
    final MethodHandle registeredIsr = getter(partitionRegistration, "isr", int[].class);
    final MethodHandle addingReplicas = getter(partitionRegistration, "addingReplicas", int[].class);
    final MethodHandle removingReplicas = getter(partitionRegistration, "removingReplicas", int[].class);
    final MethodHandle hasOnlineDir = method(brokerRegistration, "hasOnlineDir", boolean.class, Uuid.class);

    /** @throws HookMismatchException naming the first hook that is not as expected */
    public AckHooks(ClassLoader loader) throws HookMismatchException {
        super(loader);
        restart = method(partition, "truncateFullyAndStartAt", void.class, long.class, boolean.class,
                unifiedLog.getName().startsWith("kafka.") ? type("scala.Option") : Optional.class);
        method(unifiedLog, AckAdvice.HIGH_WATERMARK, Object.class, logOffset);
        method(partition, "checkEnoughReplicasReachOffset", tuple, long.class);
        // Of the classes that have moved, only the ones of this version are instrumented.
        requireWovenIn(AckAdvice.MODULE, partition, unifiedLog, type(BrokerAdvice.REPLICA_MANAGER),
                type("org.apache.kafka.server.AssignmentsManager"),
                type("org.apache.kafka.storage.internals.log.LogFileUtils"),
                type("kafka.server.metadata.BrokerMetadataPublisher"),
                type("org.apache.kafka.common.requests.BrokerRegistrationRequest$Builder"),
                type("org.apache.kafka.server.BrokerLifecycleManager", "kafka.server.BrokerLifecycleManager"),
                type("org.apache.kafka.metadata.KRaftMetadataCache", "kafka.server.metadata.KRaftMetadataCache"));
    }
}
