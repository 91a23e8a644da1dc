// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.selector;

import io.walbridge.agent.broker.BrokerAdvice;
import io.walbridge.agent.hook.HookMismatchException;
import io.walbridge.agent.hook.HookResolver;

import java.lang.invoke.MethodHandle;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.locks.ReentrantLock;

/** The members of Kafka that only the replica selector uses. It also needs the PartitionHooks and the Requests. */
public final class SelectorHooks extends HookResolver {
    // Scala's Option and Iterator.
    private final Class<?> option = type("scala.Option");
    final MethodHandle optionOf = method(option, "apply", option, Object.class);
    final MethodHandle iterator = method(type("scala.collection.IterableOnce"), "iterator", Object.class);

    // A partition's ISR and a broker's listeners, according to the cluster metadata.
    final MethodHandle isr = getter(type("org.apache.kafka.metadata.PartitionRegistration"), "isr", int[].class);
    final MethodHandle listeners = method(type("org.apache.kafka.metadata.BrokerRegistration"), "listeners", Map.class);

    // A leader's view of its followers. Both classes moved in Kafka 4.1.
    private final Class<?> replica = type("org.apache.kafka.server.replica.Replica", "kafka.cluster.Replica");
    private final Class<?> state = type("org.apache.kafka.server.replica.ReplicaState", "kafka.cluster.ReplicaState");
    final MethodHandle replicaId = method(replica, "brokerId", int.class);
    final MethodHandle replicaState = method(replica, "stateSnapshot", state);
    final MethodHandle replicaLogStart = method(state, "logStartOffset", long.class);
    final MethodHandle replicaLogEnd = method(state, "logEndOffset", long.class);
    final MethodHandle lastCaughtUpMs = method(state, "lastCaughtUpTimeMs", long.class);

    // The local log. The result of maybeUpdateHighWatermark changed its type in 4.1.
    private final Class<?> partition = type(BrokerAdvice.PARTITION);
    private final Class<?> unifiedLog = unifiedLogType();
    final MethodHandle log = method(partition, "log", option);
    final MethodHandle lastStableOffset = method(unifiedLog, "lastStableOffset", long.class);
    final MethodHandle updateHighWatermark = method(unifiedLog, "maybeUpdateHighWatermark", Object.class, long.class);

    // A replica fetcher's partitions.
    private final Class<?> fetcher = type("kafka.server.AbstractFetcherThread");
    final MethodHandle partitionLock = getter(fetcher, "partitionMapLock", ReentrantLock.class);
    final MethodHandle partitionStates =
            getter(fetcher, "partitionStates", type("org.apache.kafka.common.internals.PartitionStates"));

    // The result of reading a partition for a fetch, which the selector copies with a newer high watermark.
    private final Class<?> params = fetchParamsType();
    private final Class<?> readInfo = type("org.apache.kafka.storage.internals.log.LogReadInfo");
    private final Class<?> dataInfo = type("org.apache.kafka.storage.internals.log.FetchDataInfo");
    final MethodHandle fetchReplicaId = getter(params, "replicaId", int.class);
    final MethodHandle readData = getter(readInfo, "fetchedData", dataInfo);
    final MethodHandle readDivergence = getter(readInfo, "divergingEpoch", Optional.class);
    final MethodHandle readHighWatermark = getter(readInfo, "highWatermark", long.class);
    final MethodHandle readLogStart = getter(readInfo, "logStartOffset", long.class);
    final MethodHandle readLogEnd = getter(readInfo, "logEndOffset", long.class);
    final MethodHandle readLastStable = getter(readInfo, "lastStableOffset", long.class);
    final MethodHandle newReadInfo =
            constructor(readInfo, dataInfo, Optional.class, long.class, long.class, long.class, long.class);

    /** @throws HookMismatchException naming the first hook that is not as expected */
    public SelectorHooks(ClassLoader loader) throws HookMismatchException {
        super(loader);
        // The advice accesses these parameters by position.
        Class<?> replicaManager = type(BrokerAdvice.REPLICA_MANAGER);
        method(replicaManager, "readFromLog", Object.class, params, type("scala.collection.Seq"),
                type("kafka.server.ReplicaQuota", "org.apache.kafka.server.quota.ReplicaQuota"), boolean.class);
        method(replicaManager, "findPreferredReadReplica", option, partition,
                type("org.apache.kafka.common.replica.ClientMetadata"), int.class, long.class, long.class);
        method(partition, "fetchRecords", readInfo, params,
                type("org.apache.kafka.common.requests.FetchRequest$PartitionData"), long.class, int.class,
                boolean.class, boolean.class);
        requireWoven(SelectorAdvice.MODULE);
        requireSendResponse();
    }
}
