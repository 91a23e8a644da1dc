// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.relay.hooks;

import io.walbridge.agent.broker.BrokerAdvice;
import io.walbridge.agent.hook.HookMismatchException;
import io.walbridge.agent.hook.HookResolver;
import org.apache.kafka.common.Uuid;

import java.lang.invoke.MethodHandle;
import java.nio.ByteBuffer;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.locks.Condition;
import java.util.concurrent.locks.ReentrantLock;
import java.util.concurrent.locks.ReentrantReadWriteLock;

/** The members of Kafka that only the relay uses. It also needs the LogHooks and the AuthorizedRequests. */
public final class RelayHooks extends HookResolver {
    // A fetch request on the leader, and the records of one partition in its response.
    private final Class<?> params = fetchParamsType();
    final MethodHandle fetchReplicaId = getter(params, "replicaId", int.class);
    final MethodHandle fetchMaxBytes = getter(params, "maxBytes", int.class);
    final MethodHandle fetchClient = getter(params, "clientMetadata", Optional.class);
    final MethodHandle fetchedData =
            getter(type("org.apache.kafka.storage.internals.log.LogReadInfo"), "fetchedData", Object.class);
    private final Class<?> partitionData = type("org.apache.kafka.common.message.FetchResponseData$PartitionData");
    final MethodHandle getRecords = method(partitionData, "records", recordType("BaseRecords"));
    final MethodHandle setRecords = method(partitionData, "setRecords", Object.class, recordType("BaseRecords"));

    // A topic's id, replicas and configuration, according to the cluster metadata.
    private final Class<?> topicImage = type("org.apache.kafka.image.TopicImage");
    final MethodHandle topicId = method(topicImage, "id", Uuid.class);
    private final Class<?> assignment = type("org.apache.kafka.metadata.PartitionRegistration");
    final MethodHandle assignedReplicas = getter(assignment, "replicas", int[].class);
    final MethodHandle assignedIsr = getter(assignment, "isr", int[].class);
    final MethodHandle removingReplicas = getter(assignment, "removingReplicas", int[].class);
    final MethodHandle resourceConfig = method(type("org.apache.kafka.image.ConfigurationsImage"), "configMapForResource",
            Map.class, type("org.apache.kafka.common.config.ConfigResource"));

    // The conversions between Scala's collections and Java's.
    private final Class<?> converters = type("scala.jdk.javaapi.CollectionConverters");
    private final Class<?> scalaMap = type("scala.collection.mutable.Map");
    private final Class<?> scalaSet = type("scala.collection.Set");
    final MethodHandle asJavaMap = method(converters, "asJava", Map.class, scalaMap);
    final MethodHandle asScalaSet = method(converters, "asScala", scalaSet, Set.class);
    final MethodHandle iterator = method(type("scala.collection.IterableOnce"), "iterator", Object.class);

    // A leader's view of its followers. Both classes moved in Kafka 4.1.
    private final Class<?> replica = type("org.apache.kafka.server.replica.Replica", "kafka.cluster.Replica");
    private final Class<?> replicaStateType =
            type("org.apache.kafka.server.replica.ReplicaState", "kafka.cluster.ReplicaState");
    final MethodHandle replicaId = method(replica, "brokerId", int.class);
    final MethodHandle replicaState = method(replica, "stateSnapshot", replicaStateType);
    final MethodHandle replicaLogEnd = method(replicaStateType, "logEndOffset", long.class);
    final MethodHandle lastCaughtUpMs = method(replicaStateType, "lastCaughtUpTimeMs", long.class);

    // An append on a follower.
    private final Class<?> partition = type(BrokerAdvice.PARTITION);
    private final Class<?> memoryRecords = recordType("MemoryRecords");
    private final Class<?> appendInfo = type("org.apache.kafka.storage.internals.log.LogAppendInfo");
    final MethodHandle localLog = method(partition, "localLogOrException", Object.class);
    final MethodHandle appendToFollower = method(partition, "appendRecordsToFollowerOrFutureReplica",
            type("scala.Option"), memoryRecords, boolean.class, int.class);
    final MethodHandle recordsBuffer = method(memoryRecords, "buffer", ByteBuffer.class);
    final MethodHandle validBytes = method(appendInfo, "validBytes", int.class);
    final MethodHandle setValidBytes = setter(appendInfo, "validBytes", int.class);

    // The pool of replica fetcher threads. A thread's key is its leader and its number among that leader's threads.
    private final Class<?> fetcherManagerType = type("kafka.server.AbstractFetcherManager");
    private final Class<?> fetcherKeyType = type("kafka.server.BrokerIdAndFetcherId");
    private final Class<?> fetcher = type("kafka.server.AbstractFetcherThread");
    private final Class<?> endpoint =
            type("org.apache.kafka.server.network.BrokerEndPoint", "kafka.cluster.BrokerEndPoint");
    final MethodHandle fetcherManager = method(type(BrokerAdvice.REPLICA_MANAGER), "replicaFetcherManager", fetcherManagerType);
    final MethodHandle managerLock = getter(fetcherManagerType, "lock", Object.class);
    final MethodHandle configLock = getter(type("kafka.server.DynamicBrokerConfig"), "lock", ReentrantReadWriteLock.class);
    final MethodHandle fetcherThreads = method(fetcherManagerType, "fetcherThreadMap", scalaMap);
    final MethodHandle createFetcher = method(fetcherManagerType, "createFetcherThread", Thread.class, int.class, endpoint);
    final MethodHandle fetcherKey = method(fetcherKeyType, "apply", fetcherKeyType, int.class, int.class);
    final MethodHandle keyLeader = method(fetcherKeyType, "brokerId", int.class);
    final MethodHandle keyFetcherId = method(fetcherKeyType, "fetcherId", int.class);

    // One fetcher thread and its partitions.
    private final Class<?> leaderEndPoint = type("org.apache.kafka.server.LeaderEndPoint", "kafka.server.LeaderEndPoint");
    private final Class<?> fetchState =
            type("org.apache.kafka.server.PartitionFetchState", "kafka.server.PartitionFetchState");
    final MethodHandle fetcherLeader = method(fetcher, "leader", leaderEndPoint);
    final MethodHandle brokerEndPoint = method(leaderEndPoint, "brokerEndPoint", endpoint);
    final MethodHandle partitionLock = getter(fetcher, "partitionMapLock", ReentrantLock.class);
    final MethodHandle partitionCondition = getter(fetcher, "partitionMapCond", Condition.class);
    final MethodHandle partitionStates =
            getter(fetcher, "partitionStates", type("org.apache.kafka.common.internals.PartitionStates"));
    final MethodHandle removePartitions = method(fetcher, "removePartitions", Object.class, scalaSet);
    final MethodHandle shutDownFetcher = method(fetcher, "shutdown", void.class);
    final MethodHandle isReplicaInSync = method(fetchState, "isReplicaInSync", boolean.class);

    /** @throws HookMismatchException naming the first hook that is not as expected */
    public RelayHooks(ClassLoader loader) throws HookMismatchException {
        super(loader);
        // The advice accesses these parameters by position.
        method(partition, "fetchRecords", Object.class, params,
                type("org.apache.kafka.common.requests.FetchRequest$PartitionData"), long.class, int.class,
                boolean.class, boolean.class);
        method(partition, "updateFollowerFetchState", void.class, replica,
                type("org.apache.kafka.storage.internals.log.LogOffsetMetadata"), long.class, long.class,
                long.class, long.class);
        requireSendResponse();
        requireWovenIn(RelayAdvice.MODULE,
                partition,
                fetchState,
                type(RelayAdvice.DELAYED_FETCH, RelayAdvice.MOVED_DELAYED_FETCH),
                type("kafka.server.ReplicaFetcherThread"),
                type("kafka.server.BrokerBlockingSender"),
                type("kafka.server.KafkaApis"),
                type("kafka.network.RequestChannel"),
                type("org.apache.kafka.common.requests.FetchRequest$Builder"));
    }
}
