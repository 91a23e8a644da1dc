// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.selector;

import static io.walbridge.agent.hook.KafkaNames.BROKER_REGISTRATION;
import static io.walbridge.agent.hook.KafkaNames.FETCHED_DATA;
import static io.walbridge.agent.hook.KafkaNames.FETCHER_PARTITION_LOCK;
import static io.walbridge.agent.hook.KafkaNames.FETCHER_PARTITION_STATES;
import static io.walbridge.agent.hook.KafkaNames.FETCH_DATA_INFO;
import static io.walbridge.agent.hook.KafkaNames.FETCH_PARAMS;
import static io.walbridge.agent.hook.KafkaNames.FETCH_PARTITION_DATA;
import static io.walbridge.agent.hook.KafkaNames.FETCH_RECORDS;
import static io.walbridge.agent.hook.KafkaNames.FETCH_REPLICA_ID;
import static io.walbridge.agent.hook.KafkaNames.FIND_PREFERRED_READ_REPLICA;
import static io.walbridge.agent.hook.KafkaNames.LOG_READ_INFO;
import static io.walbridge.agent.hook.KafkaNames.PARTITION;
import static io.walbridge.agent.hook.KafkaNames.PARTITION_STATES;
import static io.walbridge.agent.hook.KafkaNames.READ_FROM_LOG;
import static io.walbridge.agent.hook.KafkaNames.REGISTERED_ISR;
import static io.walbridge.agent.hook.KafkaNames.REPLICA_BROKER_ID;
import static io.walbridge.agent.hook.KafkaNames.REPLICA_LAST_CAUGHT_UP;
import static io.walbridge.agent.hook.KafkaNames.REPLICA_LOG_END_OFFSET;
import static io.walbridge.agent.hook.KafkaNames.REPLICA_STATE;
import static io.walbridge.agent.hook.KafkaNames.REPLICA_STATE_SNAPSHOT;
import static io.walbridge.agent.hook.KafkaNames.UNIFIED_LOG;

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
    final MethodHandle isr = getter(REGISTERED_ISR, int[].class);
    final MethodHandle listeners = method(type(BROKER_REGISTRATION), "listeners", Map.class);

    // A leader's view of its followers.
    private final Class<?> state = type(REPLICA_STATE);
    final MethodHandle replicaId = method(REPLICA_BROKER_ID, int.class);
    final MethodHandle replicaState = method(REPLICA_STATE_SNAPSHOT, state);
    final MethodHandle replicaLogStart = method(state, "logStartOffset", long.class);
    final MethodHandle replicaLogEnd = method(REPLICA_LOG_END_OFFSET, long.class);
    final MethodHandle lastCaughtUpMs = method(REPLICA_LAST_CAUGHT_UP, long.class);

    // The local log. The result of maybeUpdateHighWatermark changed its type in 4.1.
    private final Class<?> partition = type(PARTITION);
    private final Class<?> unifiedLog = type(UNIFIED_LOG);
    final MethodHandle log = method(partition, "log", option);
    final MethodHandle isCompacted = getter(type("org.apache.kafka.storage.internals.log.LogConfig"), "compact", boolean.class);
    final MethodHandle lastStableOffset = method(unifiedLog, "lastStableOffset", long.class);
    final MethodHandle updateHighWatermark = method(unifiedLog, "maybeUpdateHighWatermark", Object.class, long.class);

    // A replica fetcher's partitions.
    final MethodHandle partitionLock = getter(FETCHER_PARTITION_LOCK, ReentrantLock.class);
    final MethodHandle partitionStates = getter(FETCHER_PARTITION_STATES, type(PARTITION_STATES));

    // The result of reading a partition for a fetch, which the selector copies with a newer high watermark.
    private final Class<?> params = type(FETCH_PARAMS);
    private final Class<?> readInfo = type(LOG_READ_INFO);
    private final Class<?> dataInfo = type(FETCH_DATA_INFO);
    final MethodHandle fetchReplicaId = getter(FETCH_REPLICA_ID, int.class);
    final MethodHandle readData = getter(FETCHED_DATA, dataInfo);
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
        method(READ_FROM_LOG, Object.class, params, type("scala.collection.Seq"),
                type("kafka.server.ReplicaQuota", "org.apache.kafka.server.quota.ReplicaQuota"), boolean.class);
        method(FIND_PREFERRED_READ_REPLICA, option, partition,
                type("org.apache.kafka.common.replica.ClientMetadata"), int.class, long.class, long.class);
        method(FETCH_RECORDS, readInfo, params, type(FETCH_PARTITION_DATA), long.class, int.class,
                boolean.class, boolean.class);
        requireWoven(SelectorAdvice.MODULE);
        requireSendResponse();
    }
}
