// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.broker;

import io.walbridge.agent.hook.HookMismatchException;
import io.walbridge.agent.hook.HookResolver;
import org.apache.kafka.common.Reconfigurable;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.Uuid;
import org.apache.kafka.common.config.AbstractConfig;
import org.apache.kafka.common.metrics.Metrics;

import java.lang.invoke.MethodHandle;
import java.nio.ByteBuffer;
import java.util.Arrays;
import java.util.Collection;
import java.util.Map;
import java.util.NavigableMap;
import java.util.Optional;

/** The members of Kafka that all features use. They are identical in Kafka 3.9 to 4.4 unless noted. */
public final class BrokerHooks extends HookResolver {
    // Scala's collections.
    private final Class<?> iterator = type("scala.collection.Iterator");
    private final Class<?> iterable = type("scala.collection.Iterable");
    private final Class<?> option = type("scala.Option");
    private final Class<?> function = type("scala.Function0");
    public final MethodHandle hasNext = method(iterator, "hasNext", boolean.class);
    public final MethodHandle next = method(iterator, "next", Object.class);
    public final MethodHandle isEmpty = method(iterable, "isEmpty", boolean.class);
    public final MethodHandle size = method(iterable, "size", int.class);
    public final MethodHandle isDefined = method(option, "isDefined", boolean.class);
    public final MethodHandle get = method(option, "get", Object.class);
    public final MethodHandle apply = method(function, "apply", Object.class);

    // The broker epoch and the leader partitions.
    private final Class<?> replicaManager = type(BrokerAdvice.REPLICA_MANAGER);
    public final MethodHandle brokerEpochSupplier = method(replicaManager, "brokerEpochSupplier", function);
    public final MethodHandle leaderPartitionsIterator = method(replicaManager, "leaderPartitionsIterator", iterator);

    // The broker's configuration, including dynamic changes.
    private final Class<?> kafkaConfig = type("kafka.server.KafkaConfig");
    private final Class<?> dynamicBrokerConfig = type("kafka.server.DynamicBrokerConfig");
    public final MethodHandle config = method(replicaManager, "config", AbstractConfig.class);
    public final MethodHandle dynamicConfig = method(kafkaConfig, "dynamicConfig", dynamicBrokerConfig);
    public final MethodHandle currentConfig = method(dynamicBrokerConfig, "currentKafkaConfig", kafkaConfig);
    public final MethodHandle appliedConfig = getter(kafkaConfig, "currentConfig", kafkaConfig);
    public final MethodHandle addReconfigurable = method(kafkaConfig, "addReconfigurable", void.class, Reconfigurable.class);
    public final MethodHandle removeReconfigurable =
            method(kafkaConfig, "removeReconfigurable", void.class, Reconfigurable.class);

    // Topic metadata.
    private final Class<?> cache = type(
            "org.apache.kafka.metadata.KRaftMetadataCache", "kafka.server.metadata.KRaftMetadataCache");
    private final Class<?> metadataImage = type("org.apache.kafka.image.MetadataImage");
    private final Class<?> topicsImage = type("org.apache.kafka.image.TopicsImage");
    private final Class<?> topicImage = type("org.apache.kafka.image.TopicImage");
    public final MethodHandle metadataCache = method(replicaManager, "metadataCache", Object.class);
    public final MethodHandle image = method(cache, "getImage", metadataImage);
    public final MethodHandle topics = method(metadataImage, "topics", topicsImage);
    public final MethodHandle topicById = method(topicsImage, "getTopic", topicImage, Uuid.class);
    public final MethodHandle topicName = method(topicImage, "name", String.class);
    public final MethodHandle partitions = method(topicImage, "partitions", Map.class);
    public final MethodHandle assignedLeader = getter(type("org.apache.kafka.metadata.PartitionRegistration"), "leader", int.class);
    public final MethodHandle topicsById = method(topicsImage, "topicsById", Map.class);
    public final MethodHandle topicByName = method(topicsImage, "getTopic", topicImage, String.class);

    // Topic configurations.
    private final Class<?> configsImage = type("org.apache.kafka.image.ConfigurationsImage");
    public final MethodHandle configs = method(metadataImage, "configs", configsImage);
    public final MethodHandle resourceConfig =
            method(configsImage, "configMapForResource", Map.class,
                    type("org.apache.kafka.common.config.ConfigResource"));

    // The brokers' registrations.
    private final Class<?> clusterImage = type("org.apache.kafka.image.ClusterImage");
    private final Class<?> brokerRegistration = type("org.apache.kafka.metadata.BrokerRegistration");
    public final MethodHandle cluster = method(metadataImage, "cluster", clusterImage);
    public final MethodHandle registrations = method(clusterImage, "brokers", Map.class);
    public final MethodHandle registration = method(clusterImage, "broker", brokerRegistration, int.class);
    public final MethodHandle registrationEpoch = method(brokerRegistration, "epoch", long.class);
    public final MethodHandle isFenced = method(brokerRegistration, "fenced", boolean.class);
    public final MethodHandle rack = method(brokerRegistration, "rack", Optional.class);
    public final MethodHandle supportedFeatures = method(brokerRegistration, "supportedFeatures", Map.class);

    // A partition and its replicas.
    private final Class<?> partition = type("kafka.cluster.Partition");
    public final MethodHandle topicPartition = method(partition, "topicPartition", TopicPartition.class);
    public final MethodHandle topicId = method(partition, "topicId", option);
    public final MethodHandle isLeader = method(partition, "isLeader", boolean.class);
    public final MethodHandle getLeaderEpoch = method(partition, "getLeaderEpoch", int.class);
    public final MethodHandle leaderLogIfLocal = method(partition, "leaderLogIfLocal", option);
    public final MethodHandle logDirectoryId = method(partition, "logDirectoryId", option);
    public final MethodHandle remoteReplicas = method(partition, "remoteReplicas", iterable);
    public final MethodHandle completeDelayedRequests = method(partition, "tryCompleteDelayedRequests", void.class);
    public final MethodHandle inSyncReplicaIds = method(partition, "inSyncReplicaIds", iterable);

    // The log. The order matters: Kafka 4.0 already has the new class, but with only static methods.
    private final Class<?> unifiedLog = type(
            "kafka.log.UnifiedLog", "org.apache.kafka.storage.internals.log.UnifiedLog");
    private final Class<?> epochCache =
            type("org.apache.kafka.storage.internals.epoch.LeaderEpochFileCache");
    public final MethodHandle logConfig = method(unifiedLog, "config", AbstractConfig.class);
    public final MethodHandle logStartOffset = method(unifiedLog, "logStartOffset", long.class);
    public final MethodHandle logEndOffset = method(unifiedLog, "logEndOffset", long.class);
    public final MethodHandle highWatermark = method(unifiedLog, "highWatermark", long.class);
    public final MethodHandle remoteLogEnabled = method(unifiedLog, "remoteLogEnabled", boolean.class);
    public final MethodHandle localLogStartOffset = method(unifiedLog, "localLogStartOffset", long.class);
    public final MethodHandle highestOffsetInRemoteStorage = method(unifiedLog, "highestOffsetInRemoteStorage", long.class);
    /** Whether leaderEpochCache returns a scala.Option, as in Kafka 3.9. */
    public final boolean isEpochCacheOptional = Arrays.stream(unifiedLog.getMethods())
            .anyMatch(m -> m.getName().equals("leaderEpochCache") && m.getReturnType() == option);
    public final MethodHandle leaderEpochCache =
            method(unifiedLog, "leaderEpochCache", isEpochCacheOptional ? option : epochCache);
    public final MethodHandle epochWithOffsets = method(epochCache, "epochWithOffsets", NavigableMap.class);

    // The file position of an offset.
    private final Class<?> logOffset = type("org.apache.kafka.storage.internals.log.LogOffsetMetadata");
    public final MethodHandle logEndOffsetMetadata = method(unifiedLog, "logEndOffsetMetadata", logOffset);
    public final MethodHandle offsetMetadata =
            method(unifiedLog, "maybeConvertToOffsetMetadata", logOffset, long.class);
    public final MethodHandle messageOffset = getter(logOffset, "messageOffset", long.class);
    public final MethodHandle segmentBaseOffset = getter(logOffset, "segmentBaseOffset", long.class);
    public final MethodHandle positionInSegment = getter(logOffset, "relativePositionInSegment", int.class);

    // Log segments and their records.
    private final Class<?> logSegment = type("org.apache.kafka.storage.internals.log.LogSegment");
    private final Class<?> records = recordType("Records");
    private final Class<?> memoryRecords = recordType("MemoryRecords");
    public final Class<?> fileRecords = recordType("FileRecords");
    public final MethodHandle logSegments = method(unifiedLog, "logSegments", Collection.class);
    public final MethodHandle baseOffset = method(logSegment, "baseOffset", long.class);
    public final MethodHandle segmentSize = method(logSegment, "size", int.class);
    public final MethodHandle sizeInBytes = method(fileRecords, "sizeInBytes", int.class);
    public final MethodHandle readInto = method(fileRecords, "readInto", void.class, ByteBuffer.class, int.class);
    public final MethodHandle recordsSize = method(memoryRecords, "sizeInBytes", int.class);
    public final MethodHandle readableRecords = method(memoryRecords, "readableRecords", memoryRecords, ByteBuffer.class);

    // Reading the log as a consumer does.
    private final Class<?> fetchDataInfo = type("org.apache.kafka.storage.internals.log.FetchDataInfo");
    private final Class<?> fetchIsolation = type("org.apache.kafka.server.storage.log.FetchIsolation",
            "org.apache.kafka.storage.internals.log.FetchIsolation"); // The latter in Kafka 3.9.
    public final MethodHandle read =
            method(unifiedLog, "read", fetchDataInfo, long.class, int.class, fetchIsolation, boolean.class);
    public final MethodHandle readToLogEnd = getter(fetchIsolation, "LOG_END", fetchIsolation);
    public final MethodHandle fetchedFrom = getter(fetchDataInfo, "fetchOffsetMetadata", logOffset);
    public final MethodHandle fetchedRecords = getter(fetchDataInfo, "records", records);

    /** @throws HookMismatchException naming the first hook that is not as expected */
    public BrokerHooks(ClassLoader loader) throws HookMismatchException {
        super(loader);
        woven(BrokerAdvice.MODULE);
        constructorTaking(replicaManager, Metrics.class);
    }
}
