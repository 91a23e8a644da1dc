// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.kafka;

import org.apache.kafka.common.Reconfigurable;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.Uuid;
import org.apache.kafka.common.config.AbstractConfig;
import org.apache.kafka.common.metrics.Metrics;

import java.io.File;
import java.lang.invoke.MethodHandle;
import java.nio.ByteBuffer;
import java.util.Arrays;
import java.util.Collection;
import java.util.List;
import java.util.Map;
import java.util.NavigableMap;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.locks.Condition;
import java.util.concurrent.locks.ReentrantLock;
import java.util.concurrent.locks.ReentrantReadWriteLock;

/**
 * Lists every Kafka internal that the agent uses: first the instrumented methods, then the members that it calls. They
 * are identical in Kafka 3.9 to 4.4 unless noted.
 *
 * <p>All hooks are resolved at startup. A mismatch in a nested class, or in a hook of one of the deferring resolvers,
 * disables only the {@link Feature} that needs it. Both the relay and the WAL upload need all other hooks.
 */
final class KafkaHooks extends HookResolver {
    static final String REPLICA_MANAGER = "kafka.server.ReplicaManager";

    /** Matched by name only, because parameters that the advice does not use differ between versions. */
    static final List<WovenMethod> WOVEN = List.of(
            // The broker starts and shuts down.
            new WovenMethod(REPLICA_MANAGER, "<init>", Advices.Created.class),
            new WovenMethod("kafka.server.BrokerServer", "shutdown", Advices.ShutdownRequested.class),
            new WovenMethod(REPLICA_MANAGER, "shutdown", Advices.ShuttingDown.class),
            // Leadership may have changed.
            new WovenMethod(REPLICA_MANAGER, "applyDelta", Advices.DeltaApplied.class),
            // A leader has appended records.
            new WovenMethod("kafka.cluster.Partition", "appendRecordsToLeader", Advices.Appended.class));

    /** For {@link ConfigEvents}, on brokers and controllers. No feature depends on them. */
    static final List<WovenMethod> CONFIG = List.of(
            // Kafka defines the settings of topics.
            new WovenMethod("org.apache.kafka.storage.internals.log.LogConfig", "<clinit>", Advices.Defined.class),
            // A client describes a configuration.
            new WovenMethod("kafka.server.KafkaConfig$", "configType", Advices.FindingType.class),
            new WovenMethod("kafka.server.ConfigHelper", "createBrokerConfigEntry", Advices.BrokerConfigDescribed.class),
            new WovenMethod("kafka.server.ConfigHelper", "createTopicConfigEntry", Advices.TopicConfigDescribed.class),
            // A broker or a controller validates a change.
            new WovenMethod("kafka.server.ConfigAdminManager", "validateBrokerConfigChange", Advices.Altering.class),
            new WovenMethod("kafka.server.ControllerConfigurationValidator", "validate", Advices.Validating.class));

    // Their hooks are null unless the feature is supported.
    final HookResolver relayOnly = deferring();
    final HookResolver uploadOnly = deferring();
    final HookResolver acksOnly = deferring();

    // Scala's collections.
    private final Class<?> iterator = type("scala.collection.Iterator");
    private final Class<?> iterable = type("scala.collection.Iterable");
    private final Class<?> option = type("scala.Option");
    private final Class<?> function = type("scala.Function0");
    final MethodHandle hasNext = method(iterator, "hasNext", boolean.class);
    final MethodHandle next = method(iterator, "next", Object.class);
    final MethodHandle isEmpty = method(iterable, "isEmpty", boolean.class);
    final MethodHandle size = uploadOnly.method(iterable, "size", int.class);
    final MethodHandle isDefined = method(option, "isDefined", boolean.class);
    final MethodHandle get = method(option, "get", Object.class);
    final MethodHandle apply = method(function, "apply", Object.class);

    // The broker epoch and the leader partitions.
    private final Class<?> replicaManager = type(REPLICA_MANAGER);
    final MethodHandle brokerEpochSupplier = method(replicaManager, "brokerEpochSupplier", function);
    final MethodHandle leaderPartitionsIterator = method(replicaManager, "leaderPartitionsIterator", iterator);

    // The broker's configuration, including dynamic changes.
    private final Class<?> kafkaConfig = type("kafka.server.KafkaConfig");
    private final Class<?> dynamicBrokerConfig = type("kafka.server.DynamicBrokerConfig");
    final MethodHandle config = method(replicaManager, "config", AbstractConfig.class);
    final MethodHandle dynamicConfig = method(kafkaConfig, "dynamicConfig", dynamicBrokerConfig);
    final MethodHandle currentConfig = method(dynamicBrokerConfig, "currentKafkaConfig", kafkaConfig);
    final MethodHandle appliedConfig = getter(kafkaConfig, "currentConfig", kafkaConfig);
    final MethodHandle addReconfigurable = method(kafkaConfig, "addReconfigurable", void.class, Reconfigurable.class);
    final MethodHandle removeReconfigurable =
            method(kafkaConfig, "removeReconfigurable", void.class, Reconfigurable.class);

    // Topic metadata.
    private final Class<?> cache = type(
            "org.apache.kafka.metadata.KRaftMetadataCache", "kafka.server.metadata.KRaftMetadataCache");
    private final Class<?> metadataImage = type("org.apache.kafka.image.MetadataImage");
    private final Class<?> topicsImage = type("org.apache.kafka.image.TopicsImage");
    private final Class<?> topicImage = type("org.apache.kafka.image.TopicImage");
    final MethodHandle metadataCache = method(replicaManager, "metadataCache", Object.class);
    final MethodHandle image = method(cache, "getImage", metadataImage);
    final MethodHandle topics = method(metadataImage, "topics", topicsImage);
    final MethodHandle topicById = relayOnly.method(topicsImage, "getTopic", topicImage, Uuid.class);
    final MethodHandle topicsById = uploadOnly.method(topicsImage, "topicsById", Map.class);
    final MethodHandle topicByName = method(topicsImage, "getTopic", topicImage, String.class);
    final MethodHandle partitions = acksOnly.method(topicImage, "partitions", Map.class);
    private final Class<?> partitionRegistration = acksOnly.type("org.apache.kafka.metadata.PartitionRegistration");
    final MethodHandle replicas = acksOnly.getter(partitionRegistration, "replicas", int[].class);
    final MethodHandle directories = acksOnly.getter(partitionRegistration, "directories", Uuid[].class);
    final MethodHandle registeredIsr = acksOnly.getter(partitionRegistration, "isr", int[].class);
    final MethodHandle addingReplicas = acksOnly.getter(partitionRegistration, "addingReplicas", int[].class);
    final MethodHandle removingReplicas = acksOnly.getter(partitionRegistration, "removingReplicas", int[].class);

    // Topic configurations.
    private final Class<?> configsImage = type("org.apache.kafka.image.ConfigurationsImage");
    final MethodHandle configs = method(metadataImage, "configs", configsImage);
    final MethodHandle resourceConfig =
            method(configsImage, "configMapForResource", Map.class,
                    type("org.apache.kafka.common.config.ConfigResource"));

    // The brokers' registrations.
    private final Class<?> clusterImage = type("org.apache.kafka.image.ClusterImage");
    private final Class<?> brokerRegistration = type("org.apache.kafka.metadata.BrokerRegistration");
    final MethodHandle cluster = method(metadataImage, "cluster", clusterImage);
    final MethodHandle registrations = uploadOnly.method(clusterImage, "brokers", Map.class);
    final MethodHandle registration = uploadOnly.method(clusterImage, "broker", brokerRegistration, int.class);
    final MethodHandle registrationEpoch = uploadOnly.method(brokerRegistration, "epoch", long.class);
    final MethodHandle isFenced = uploadOnly.method(brokerRegistration, "fenced", boolean.class);
    final MethodHandle supportedFeatures = uploadOnly.method(brokerRegistration, "supportedFeatures", Map.class);
    final MethodHandle hasOnlineDir = acksOnly.method(brokerRegistration, "hasOnlineDir", boolean.class, Uuid.class);

    // A partition and its replicas.
    private final Class<?> partition = type("kafka.cluster.Partition");
    final MethodHandle topicPartition = method(partition, "topicPartition", TopicPartition.class);
    final MethodHandle topicId = method(partition, "topicId", option);
    final MethodHandle isLeader = method(partition, "isLeader", boolean.class);
    final MethodHandle getLeaderEpoch = method(partition, "getLeaderEpoch", int.class);
    final MethodHandle leaderLogIfLocal = method(partition, "leaderLogIfLocal", option);
    final MethodHandle logDirectoryId = method(partition, "logDirectoryId", option);
    final MethodHandle remoteReplicas = method(partition, "remoteReplicas", iterable);
    final MethodHandle completeDelayedRequests = relayOnly.method(partition, "tryCompleteDelayedRequests", void.class);
    final MethodHandle inSyncReplicaIds = uploadOnly.method(partition, "inSyncReplicaIds", iterable);

    // The log. The order matters: Kafka 4.0 already has the new class, but with only static methods.
    private final Class<?> unifiedLog = type(
            "kafka.log.UnifiedLog", "org.apache.kafka.storage.internals.log.UnifiedLog");
    private final Class<?> epochCache =
            uploadOnly.type("org.apache.kafka.storage.internals.epoch.LeaderEpochFileCache");
    final MethodHandle logConfig = method(unifiedLog, "config", AbstractConfig.class);
    final MethodHandle logStartOffset = method(unifiedLog, "logStartOffset", long.class);
    final MethodHandle logEndOffset = method(unifiedLog, "logEndOffset", long.class);
    final MethodHandle highWatermark = method(unifiedLog, "highWatermark", long.class);
    final MethodHandle remoteLogEnabled = method(unifiedLog, "remoteLogEnabled", boolean.class);
    final MethodHandle localLogStartOffset = method(unifiedLog, "localLogStartOffset", long.class);
    final MethodHandle highestOffsetInRemoteStorage = method(unifiedLog, "highestOffsetInRemoteStorage", long.class);
    /** Whether leaderEpochCache returns a scala.Option, as in Kafka 3.9. */
    final boolean isEpochCacheOptional = Arrays.stream(unifiedLog.getMethods())
            .anyMatch(m -> m.getName().equals("leaderEpochCache") && m.getReturnType() == option);
    final MethodHandle leaderEpochCache =
            uploadOnly.method(unifiedLog, "leaderEpochCache", isEpochCacheOptional ? option : epochCache);
    final MethodHandle epochWithOffsets = uploadOnly.method(epochCache, "epochWithOffsets", NavigableMap.class);

    // The file position of an offset.
    private final Class<?> logOffset = type("org.apache.kafka.storage.internals.log.LogOffsetMetadata");
    final MethodHandle logEndOffsetMetadata = method(unifiedLog, "logEndOffsetMetadata", logOffset);
    final MethodHandle offsetMetadata =
            uploadOnly.method(unifiedLog, "maybeConvertToOffsetMetadata", logOffset, long.class);
    final MethodHandle messageOffset = getter(logOffset, "messageOffset", long.class);
    final MethodHandle segmentBaseOffset = getter(logOffset, "segmentBaseOffset", long.class);
    final MethodHandle positionInSegment = getter(logOffset, "relativePositionInSegment", int.class);

    // Log segments and their records.
    private final Class<?> logSegment = type("org.apache.kafka.storage.internals.log.LogSegment");
    private final Class<?> records = recordType("Records");
    private final Class<?> memoryRecords = recordType("MemoryRecords");
    final Class<?> fileRecords = recordType("FileRecords");
    final MethodHandle logSegments = uploadOnly.method(unifiedLog, "logSegments", Collection.class);
    final MethodHandle activeSegment = method(unifiedLog, "activeSegment", logSegment);
    final MethodHandle baseOffset = method(logSegment, "baseOffset", long.class);
    final MethodHandle segmentSize = uploadOnly.method(logSegment, "size", int.class);
    final MethodHandle largestTimestamp = method(logSegment, "largestTimestamp", long.class);
    final MethodHandle segmentLog = method(logSegment, "log", fileRecords);
    final MethodHandle slice = method(fileRecords, "slice", fileRecords, int.class, int.class);
    final MethodHandle sizeInBytes = method(fileRecords, "sizeInBytes", int.class);
    final MethodHandle readInto = method(fileRecords, "readInto", void.class, ByteBuffer.class, int.class);
    final MethodHandle readableRecords = method(memoryRecords, "readableRecords", memoryRecords, ByteBuffer.class);

    // Reading the log as a consumer does.
    private final Class<?> fetchDataInfo = type("org.apache.kafka.storage.internals.log.FetchDataInfo");
    private final Class<?> fetchIsolation = type("org.apache.kafka.server.storage.log.FetchIsolation",
            "org.apache.kafka.storage.internals.log.FetchIsolation"); // The latter in Kafka 3.9.
    final MethodHandle read =
            method(unifiedLog, "read", fetchDataInfo, long.class, int.class, fetchIsolation, boolean.class);
    final MethodHandle readToLogEnd = getter(fetchIsolation, "LOG_END", fetchIsolation);
    final MethodHandle fetchedFrom = getter(fetchDataInfo, "fetchOffsetMetadata", logOffset);
    final MethodHandle fetchedRecords = getter(fetchDataInfo, "records", records);

    /** @throws HookMismatchException naming the first hook that is not as expected */
    KafkaHooks(ClassLoader loader) throws HookMismatchException {
        super(loader);
        woven(WOVEN);
        constructorTaking(replicaManager, Metrics.class);
    }

    /** The hooks for {@link DurableAcks}. */
    static final class ForAcks extends HookResolver {
        private static final String HIGH_WATERMARK = "maybeIncrementHighWatermark";

        static final List<WovenMethod> WOVEN = List.of(
                // A client's records are about to be appended.
                new WovenMethod("kafka.cluster.Partition", "appendRecordsToLeader", Advices.Appending.class),
                // A client reads or deletes records.
                new WovenMethod("kafka.cluster.Partition", "checkCurrentLeaderEpoch", Advices.Reading.class),
                new WovenMethod("kafka.cluster.Partition", "deleteRecordsOnLeader", Advices.Modifying.class),
                // The broker reports the log directories of its replicas.
                new WovenMethod("org.apache.kafka.server.AssignmentsManager", "sendAssignments",
                        Advices.AssigningDirectories.class),
                // A waiting produce request may complete.
                new WovenMethod("kafka.cluster.Partition", "checkEnoughReplicasReachOffset",
                        Advices.Acknowledging.class),
                // The broker loads a log directory with a DurableMarker.
                new WovenMethod("org.apache.kafka.storage.internals.log.LogFileUtils", "isIndexFile",
                        Advices.LoadingFile.class),
                // The broker may have been unfenced, or its configuration may have changed.
                new WovenMethod("kafka.server.metadata.BrokerMetadataPublisher", "onMetadataUpdate",
                        Advices.MetadataPublished.class),
                // The log appends them, or its high watermark is about to rise. The class moved in 4.1.
                new WovenMethod("kafka.log.UnifiedLog", "appendAsLeader", Advices.Modifying.class),
                new WovenMethod("org.apache.kafka.storage.internals.log.UnifiedLog", "appendAsLeader",
                        Advices.Modifying.class),
                new WovenMethod("kafka.log.UnifiedLog", HIGH_WATERMARK, Advices.RaisingHighWatermark.class),
                new WovenMethod("org.apache.kafka.storage.internals.log.UnifiedLog", HIGH_WATERMARK,
                        Advices.RaisingHighWatermark.class),
                // The transaction coordinator looks up the destination of a marker. The class moved here in 4.3.
                new WovenMethod("org.apache.kafka.metadata.KRaftMetadataCache", "getPartitionLeaderEndpoint",
                        Advices.FindingLeader.class),
                // The broker registers, and later asks to be unfenced. The second class moved in 4.3.
                new WovenMethod("org.apache.kafka.common.requests.BrokerRegistrationRequest$Builder", "<init>",
                        Advices.Registering.class),
                new WovenMethod("kafka.server.BrokerLifecycleManager", "setReadyToUnfence", Advices.Unfencing.class),
                new WovenMethod("org.apache.kafka.server.BrokerLifecycleManager", "setReadyToUnfence",
                        Advices.Unfencing.class));

        final Class<?> partition = type("kafka.cluster.Partition");
        private final Class<?> unifiedLog = type(
                "kafka.log.UnifiedLog", "org.apache.kafka.storage.internals.log.UnifiedLog");
        private final Class<?> logOffset = type("org.apache.kafka.storage.internals.log.LogOffsetMetadata");
        final MethodHandle unknownOffset = getter(logOffset, "UNKNOWN_OFFSET_METADATA", logOffset);
        final MethodHandle logName = method(unifiedLog, "topicPartition", TopicPartition.class);
        final MethodHandle logDirectory = method(unifiedLog, "dir", File.class);
        final MethodHandle flush = method(unifiedLog, "flush", void.class, boolean.class);
        final MethodHandle onlinePartition =
                method(type(REPLICA_MANAGER), "onlinePartition", type("scala.Option"), TopicPartition.class);
        final MethodHandle leaderIsrUpdateLock =
                method(partition, "leaderIsrUpdateLock", ReentrantReadWriteLock.class);
        final MethodHandle raiseHighWatermark =
                method(partition, "maybeIncrementLeaderHW", boolean.class, unifiedLog, long.class);
        final MethodHandle truncate = method(partition, "truncateTo", void.class, long.class, boolean.class);
        /** The last parameter of restart is a scala.Option in 4.0, and later an Optional. This returns an empty one. */
        final MethodHandle sameLogStart = method(partition, "truncateFullyAndStartAt$default$3", Object.class);
        final MethodHandle restart;
        final MethodHandle nextOffset =
                method(type("org.apache.kafka.storage.internals.log.LogSegment"), "readNextOffset", long.class);
        final MethodHandle some = method(type("scala.Option"), "apply", type("scala.Option"), Object.class);
        final MethodHandle setEpochStart =
                method(partition, "leaderEpochStartOffsetOpt_$eq", void.class, type("scala.Option"));
        final MethodHandle futureLogLock = getter(partition, "futureLogLock", Object.class);
        final MethodHandle appendAsFollower = method(partition, "appendRecordsToFollowerOrFutureReplica",
                type("scala.Option"), recordType("MemoryRecords"), boolean.class, int.class);
        final MethodHandle assignEpochStart =
                method(unifiedLog, "assignEpochStartOffset", void.class, int.class, long.class);
        final MethodHandle completeDelayedRequests = method(partition, "tryCompleteDelayedRequests", void.class);
        final Class<?> tuple = type("scala.Tuple2");

        /** @throws HookMismatchException naming the first hook that is not as expected */
        ForAcks(ClassLoader loader) throws HookMismatchException {
            super(loader);
            woven(WOVEN.subList(0, 7));
            woven(List.of(new WovenMethod(unifiedLog.getName(), "appendAsLeader", Advices.Modifying.class)));
            restart = method(partition, "truncateFullyAndStartAt", void.class, long.class, boolean.class,
                    unifiedLog.getName().startsWith("kafka.") ? type("scala.Option") : Optional.class);
            method(unifiedLog, HIGH_WATERMARK, Object.class, logOffset);
            method(partition, "checkEnoughReplicasReachOffset", tuple, long.class);
            // The remaining instrumented methods, in the classes that this version has.
            woven(wovenIn(type("org.apache.kafka.common.requests.BrokerRegistrationRequest$Builder")));
            woven(wovenIn(
                    type("org.apache.kafka.server.BrokerLifecycleManager", "kafka.server.BrokerLifecycleManager")));
            woven(wovenIn(
                    type("org.apache.kafka.metadata.KRaftMetadataCache", "kafka.server.metadata.KRaftMetadataCache")));
        }

        private static List<WovenMethod> wovenIn(Class<?> owner) {
            return WOVEN.stream().filter(method -> method.type().equals(owner.getName())).toList();
        }
    }

    /** The hooks for the relay. */
    static final class ForRelay extends HookResolver {
        /** A replica fetcher copies the backoff of a partition. The class exists from Kafka 4.1. */
        static final WovenMethod BACKOFF =
                new WovenMethod("org.apache.kafka.server.PartitionFetchState", "delay", Advices.CopyingBackoff.class);
        static final List<WovenMethod> WOVEN = List.of(
                // A replica fetcher is between two fetches, builds a request, and receives the response.
                new WovenMethod("kafka.server.ReplicaFetcherThread", "doWork", Advices.BetweenFetches.class),
                new WovenMethod("org.apache.kafka.common.requests.FetchRequest$Builder", "build",
                        Advices.FetchBuilt.class),
                new WovenMethod("kafka.server.BrokerBlockingSender", "sendRequest", Advices.Received.class),
                // A leader reads for a fetch, tracks the follower, lets the fetch wait, and responds.
                new WovenMethod("kafka.cluster.Partition", "fetchRecords", Advices.ReadingForFetch.class),
                new WovenMethod("kafka.cluster.Partition", "updateFollowerFetchState", Advices.TrackingFollower.class),
                new WovenMethod("kafka.server.DelayedFetch", "tryComplete", Advices.CompletingFetch.class),
                new WovenMethod("kafka.network.RequestChannel", "sendResponse", Advices.Responding.class),
                new WovenMethod("kafka.server.KafkaApis", "<init>", Advices.ApisCreated.class),
                // A leader has appended a produce request's records.
                new WovenMethod("kafka.cluster.Partition", "appendRecordsToLeader", Advices.Produced.class),
                BACKOFF);

        // A fetch on the leader. The class of its parameters moved in 4.0.
        private final Class<?> params = type("org.apache.kafka.server.storage.log.FetchParams",
                "org.apache.kafka.storage.internals.log.FetchParams");
        final MethodHandle fetchReplicaId = getter(params, "replicaId", int.class);
        final MethodHandle fetchMaxBytes = getter(params, "maxBytes", int.class);
        final MethodHandle fetchClient = getter(params, "clientMetadata", Optional.class);
        final MethodHandle fetchedData =
                getter(type("org.apache.kafka.storage.internals.log.LogReadInfo"), "fetchedData", Object.class);
        private final Class<?> fetched = type("org.apache.kafka.common.message.FetchResponseData$PartitionData");
        final MethodHandle getRecords = method(fetched, "records", recordType("BaseRecords"));
        final MethodHandle setRecords = method(fetched, "setRecords", Object.class, recordType("BaseRecords"));

        // A request and its authorization. Both classes moved in 4.4.
        private final Class<?> request = networkType("Request");
        private final Class<?> auth = type("kafka.server.AuthHelper", "org.apache.kafka.server.AuthHelper");
        private final Class<?> requestContext = type("org.apache.kafka.common.requests.RequestContext");
        final MethodHandle context = method(request, "context", requestContext);
        final MethodHandle bodyAndSize =
                getter(request, "bodyAndSize", type("org.apache.kafka.common.requests.RequestAndSize"));
        final MethodHandle authHelper = method(type("kafka.server.KafkaApis"), "authHelper", auth);
        final MethodHandle authorize = method(auth, "authorize", boolean.class, requestContext,
                type("org.apache.kafka.common.acl.AclOperation"), type("org.apache.kafka.common.resource.ResourceType"),
                String.class, boolean.class, boolean.class, int.class);

        // The cluster's metadata: its brokers and topics.
        private final Class<?> clusterImage = type("org.apache.kafka.image.ClusterImage");
        private final Class<?> registration = type("org.apache.kafka.metadata.BrokerRegistration");
        private final Class<?> topicImage = type("org.apache.kafka.image.TopicImage");
        final MethodHandle brokers = method(clusterImage, "brokers", Map.class);
        final MethodHandle rack = method(registration, "rack", Optional.class);
        final MethodHandle topicId = method(topicImage, "id", Uuid.class);
        final MethodHandle topicName = method(topicImage, "name", String.class);
        final MethodHandle topicPartitions = method(topicImage, "partitions", Map.class);
        private final Class<?> assignment = type("org.apache.kafka.metadata.PartitionRegistration");
        final MethodHandle assignedLeader = getter(assignment, "leader", int.class);
        final MethodHandle assignedReplicas = getter(assignment, "replicas", int[].class);
        final MethodHandle assignedIsr = getter(assignment, "isr", int[].class);
        final MethodHandle removingReplicas = getter(assignment, "removingReplicas", int[].class);

        // Scala's collections.
        private final Class<?> converters = type("scala.jdk.javaapi.CollectionConverters");
        private final Class<?> scalaMap = type("scala.collection.mutable.Map");
        private final Class<?> scalaSet = type("scala.collection.Set");
        final MethodHandle asJavaMap = method(converters, "asJava", Map.class, scalaMap);
        final MethodHandle asScalaSet = method(converters, "asScala", scalaSet, Set.class);
        final MethodHandle iterator = method(type("scala.collection.IterableOnce"), "iterator", Object.class);

        // Produce traffic and follower progress on a leader.
        private final Class<?> replica = type("org.apache.kafka.server.replica.Replica", "kafka.cluster.Replica");
        private final Class<?> state =
                type("org.apache.kafka.server.replica.ReplicaState", "kafka.cluster.ReplicaState");
        final MethodHandle recordsSize = method(recordType("MemoryRecords"), "sizeInBytes", int.class);
        final MethodHandle replicaId = method(replica, "brokerId", int.class);
        final MethodHandle replicaState = method(replica, "stateSnapshot", state);
        final MethodHandle replicaLogEnd = method(state, "logEndOffset", long.class);
        final MethodHandle lastCaughtUpMs = method(state, "lastCaughtUpTimeMs", long.class);

        // The pool of replica fetcher threads.
        private final Class<?> manager = type("kafka.server.AbstractFetcherManager");
        private final Class<?> key = type("kafka.server.BrokerIdAndFetcherId");
        private final Class<?> fetcher = type("kafka.server.AbstractFetcherThread");
        private final Class<?> endpoint =
                type("org.apache.kafka.server.network.BrokerEndPoint", "kafka.cluster.BrokerEndPoint");
        final MethodHandle fetcherManager = method(type(REPLICA_MANAGER), "replicaFetcherManager", manager);
        final MethodHandle managerLock = getter(manager, "lock", Object.class);
        final MethodHandle fetcherThreads = method(manager, "fetcherThreadMap", scalaMap);
        final MethodHandle createFetcher = method(manager, "createFetcherThread", Thread.class, int.class, endpoint);
        final MethodHandle fetcherKey = method(key, "apply", key, int.class, int.class);
        final MethodHandle keyLeader = method(key, "brokerId", int.class);
        final MethodHandle keyFetcherId = method(key, "fetcherId", int.class);

        // One fetcher thread and its partitions.
        private final Class<?> leader = type("org.apache.kafka.server.LeaderEndPoint", "kafka.server.LeaderEndPoint");
        private final Class<?> fetchState =
                type("org.apache.kafka.server.PartitionFetchState", "kafka.server.PartitionFetchState");
        final MethodHandle fetcherLeader = method(fetcher, "leader", leader);
        final MethodHandle brokerEndPoint = method(leader, "brokerEndPoint", endpoint);
        final MethodHandle partitionLock = getter(fetcher, "partitionMapLock", ReentrantLock.class);
        final MethodHandle partitionCondition = getter(fetcher, "partitionMapCond", Condition.class);
        final MethodHandle partitionStates =
                getter(fetcher, "partitionStates", type("org.apache.kafka.common.internals.PartitionStates"));
        final MethodHandle removePartitions = method(fetcher, "removePartitions", Object.class, scalaSet);
        final MethodHandle shutDownFetcher = method(fetcher, "shutdown", void.class);
        final MethodHandle isReplicaInSync = method(fetchState, "isReplicaInSync", boolean.class);

        /** @throws HookMismatchException naming the first hook that is not as expected */
        ForRelay(ClassLoader loader) throws HookMismatchException {
            super(loader);
            woven(WOVEN.stream().filter(method -> method != BACKOFF).toList());
            // The advice accesses these parameters by position.
            Class<?> partition = type("kafka.cluster.Partition");
            method(partition, "fetchRecords", Object.class, params,
                    type("org.apache.kafka.common.requests.FetchRequest$PartitionData"), long.class, int.class, boolean.class, boolean.class);
            method(partition, "updateFollowerFetchState", void.class, replica,
                    type("org.apache.kafka.storage.internals.log.LogOffsetMetadata"), long.class, long.class,
                    long.class, long.class);
        }
    }

    /** The hooks for {@link ProducePipelining}. */
    static final class ForPipelining extends HookResolver {
        private static final String PROCESSOR = "kafka.network.Processor";

        static final List<WovenMethod> WOVEN = List.of(
                // A network thread polls its connections.
                new WovenMethod(PROCESSOR, "processNewResponses", Advices.BeforePoll.class),
                new WovenMethod(PROCESSOR, "processCompletedReceives", Advices.AfterPoll.class),
                // The broker reads a request, appends its records and sends the response.
                new WovenMethod("kafka.network.RequestChannel", "sendRequest", Advices.RequestReceived.class),
                new WovenMethod("kafka.server.KafkaApis", "handleProduceRequest", Advices.ProduceHandled.class),
                new WovenMethod(PROCESSOR, "dequeueResponse", Advices.ResponseDequeued.class),
                // Kafka's mute state machine.
                new WovenMethod(PROCESSOR, "handleChannelMuteEvent", Advices.MuteEvent.class),
                new WovenMethod(PROCESSOR, "tryUnmuteChannel", Advices.Unmuting.class));

        private final Class<?> request = networkType("Request");
        final Class<?> startThrottling = networkType("StartThrottlingResponse");
        final Class<?> endThrottling = networkType("EndThrottlingResponse");
        final MethodHandle requestOf = method(networkType("Response"), "request", request);
        final MethodHandle context =
                method(request, "context", type("org.apache.kafka.common.requests.RequestContext"));
        final MethodHandle bodyAndSize =
                getter(request, "bodyAndSize", type("org.apache.kafka.common.requests.RequestAndSize"));
        final MethodHandle completedReceives =
                getter(type("org.apache.kafka.common.network.Selector"), "completedReceives", Map.class);
        /** Holds the request of a handler thread, also while it appends a transaction's records after verifying it. */
        final MethodHandle currentRequest = getter(type("kafka.server.KafkaRequestHandler$"),
                "kafka$server$KafkaRequestHandler$$threadCurrentRequest", ThreadLocal.class);
        /** Null before Kafka 4.1. */
        final MethodHandle topicId;

        /** @throws HookMismatchException naming the first hook that is not as expected */
        ForPipelining(ClassLoader loader) throws HookMismatchException {
            super(loader);
            woven(WOVEN);
            Class<?> topic = type("org.apache.kafka.common.message.ProduceRequestData$TopicProduceData");
            topicId = declares(topic, "topicId") ? method(topic, "topicId", Uuid.class) : null;
        }
    }
}
