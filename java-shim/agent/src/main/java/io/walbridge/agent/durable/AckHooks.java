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

/** The members of Kafka that only durable acks use. They also need the LogHooks. */
public final class AckHooks extends HookResolver {
    final Class<?> partition = type(BrokerAdvice.PARTITION);
    private final Class<?> replicaManager = type(BrokerAdvice.REPLICA_MANAGER);
    private final Class<?> unifiedLog = unifiedLogType();

    // Scala's Option and Tuple2.
    private final Class<?> option = type("scala.Option");
    final Class<?> tuple = type("scala.Tuple2");
    /** Wraps a value in a scala.Option. */
    final MethodHandle some = method(option, "apply", option, Object.class);

    // A log, its files and its partition.
    final MethodHandle logName = method(unifiedLog, "topicPartition", TopicPartition.class);
    final MethodHandle logDirectory = method(unifiedLog, "dir", File.class);
    final MethodHandle flush = method(unifiedLog, "flush", void.class, boolean.class);
    final MethodHandle onlinePartition = method(replicaManager, "onlinePartition", option, TopicPartition.class);

    // Raising the high watermark after an upload, and completing the requests that wait for it.
    private final Class<?> logOffset = type("org.apache.kafka.storage.internals.log.LogOffsetMetadata");
    final MethodHandle unknownOffset = getter(logOffset, "UNKNOWN_OFFSET_METADATA", logOffset);
    /** Returns the lock that excludes changes of a partition's leader and ISR. */
    final MethodHandle leaderIsrUpdateLock = method(partition, "leaderIsrUpdateLock", ReentrantReadWriteLock.class);
    final MethodHandle raiseHighWatermark = method(partition, "maybeIncrementLeaderHW", boolean.class, unifiedLog, long.class);
    final MethodHandle completeDelayedRequests = method(partition, "tryCompleteDelayedRequests", void.class);

    // Rewriting a log during its recovery, with the methods that a follower uses.
    /** Returns the offset after the last record of a segment. */
    final MethodHandle nextOffset = method(type("org.apache.kafka.storage.internals.log.LogSegment"), "readNextOffset", long.class);
    final MethodHandle futureLogLock = getter(partition, "futureLogLock", Object.class);
    final MethodHandle truncate = method(partition, "truncateTo", void.class, long.class, boolean.class);
    /** The type of an optional argument: scala.Option up to Kafka 4.0, whose log is a Scala class, and Optional later. */
    private final Class<?> optionalArgument = unifiedLog.getName().startsWith("kafka.") ? option : Optional.class;
    /** Deletes all records of a log, and starts it at an offset. */
    final MethodHandle restart = method(partition, "truncateFullyAndStartAt", void.class, long.class, boolean.class, optionalArgument);
    /** Returns Scala's default for the last argument of {@link #restart}, which is an empty log start offset. */
    final MethodHandle sameLogStart = method(partition, "truncateFullyAndStartAt$default$3", Object.class);
    final MethodHandle appendAsFollower = method(partition, "appendRecordsToFollowerOrFutureReplica", option,
            recordType("MemoryRecords"), boolean.class, int.class);

    // Starting the current leader epoch after a recovery. The log and the partition each keep its start offset.
    final MethodHandle assignEpochStart = method(unifiedLog, "assignEpochStartOffset", void.class, int.class, long.class);
    final MethodHandle setEpochStart = method(partition, "leaderEpochStartOffsetOpt_$eq", void.class, option);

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
        // The advice replaces an argument of the first method, and the result of the second.
        method(unifiedLog, AckAdvice.HIGH_WATERMARK, Object.class, logOffset);
        method(partition, "checkEnoughReplicasReachOffset", tuple, long.class);
        requireWovenIn(AckAdvice.MODULE,
                partition,
                unifiedLog,
                replicaManager,
                type("org.apache.kafka.server.AssignmentsManager"),
                type("org.apache.kafka.storage.internals.log.LogFileUtils"),
                type("kafka.server.metadata.BrokerMetadataPublisher"),
                type("org.apache.kafka.common.requests.BrokerRegistrationRequest$Builder"),
                type("org.apache.kafka.server.BrokerLifecycleManager", "kafka.server.BrokerLifecycleManager"),
                type("org.apache.kafka.metadata.KRaftMetadataCache", "kafka.server.metadata.KRaftMetadataCache"));
    }
}
