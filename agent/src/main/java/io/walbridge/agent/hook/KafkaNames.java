// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.hook;

import static io.walbridge.agent.hook.KafkaClass.named;

/**
 * The classes and members of Kafka that the agent uses in more than one place. Every other name is spelled where it is used, so
 * each name occurs once. If Kafka renames one, add the new name at that place: {@code member("sendResponse").or("respond")}.
 */
public final class KafkaNames {
    // The broker.
    public static final KafkaClass REPLICA_MANAGER = named("kafka.server.ReplicaManager");
    public static final KafkaMember APPLY_DELTA = REPLICA_MANAGER.member("applyDelta");
    public static final KafkaMember READ_FROM_LOG = REPLICA_MANAGER.member("readFromLog");
    public static final KafkaMember FIND_PREFERRED_READ_REPLICA = REPLICA_MANAGER.member("findPreferredReadReplica");
    public static final KafkaClass KAFKA_APIS = named("kafka.server.KafkaApis");
    public static final KafkaClass DYNAMIC_BROKER_CONFIG = named("kafka.server.DynamicBrokerConfig");
    public static final KafkaClass REQUEST_CHANNEL = named("kafka.network.RequestChannel");
    public static final KafkaMember SEND_RESPONSE = REQUEST_CHANNEL.member("sendResponse");

    // The cluster metadata.
    /** It moved in Kafka 4.3. */
    public static final KafkaClass METADATA_CACHE =
            named("org.apache.kafka.metadata.KRaftMetadataCache").or("kafka.server.metadata.KRaftMetadataCache");
    public static final KafkaClass TOPIC_IMAGE = named("org.apache.kafka.image.TopicImage");
    public static final KafkaClass CONFIGURATIONS_IMAGE = named("org.apache.kafka.image.ConfigurationsImage");
    public static final KafkaMember RESOURCE_CONFIG = CONFIGURATIONS_IMAGE.member("configMapForResource");
    public static final KafkaClass CONFIG_RESOURCE = named("org.apache.kafka.common.config.ConfigResource");
    public static final KafkaClass BROKER_REGISTRATION = named("org.apache.kafka.metadata.BrokerRegistration");
    public static final KafkaClass PARTITION_REGISTRATION = named("org.apache.kafka.metadata.PartitionRegistration");
    public static final KafkaMember REGISTERED_REPLICAS = PARTITION_REGISTRATION.member("replicas");
    public static final KafkaMember REGISTERED_ISR = PARTITION_REGISTRATION.member("isr");
    public static final KafkaMember REMOVING_REPLICAS = PARTITION_REGISTRATION.member("removingReplicas");

    // A partition.
    public static final KafkaClass PARTITION = named("kafka.cluster.Partition");
    public static final KafkaMember APPEND_TO_LEADER = PARTITION.member("appendRecordsToLeader");
    public static final KafkaMember APPEND_TO_FOLLOWER = PARTITION.member("appendRecordsToFollowerOrFutureReplica");
    public static final KafkaMember FETCH_RECORDS = PARTITION.member("fetchRecords");
    public static final KafkaMember UPDATE_FOLLOWER_FETCH_STATE = PARTITION.member("updateFollowerFetchState");
    public static final KafkaMember COMPLETE_DELAYED_REQUESTS = PARTITION.member("tryCompleteDelayedRequests");

    // A leader's view of a follower. Both classes moved in Kafka 4.1.
    public static final KafkaClass REPLICA = named("org.apache.kafka.server.replica.Replica").or("kafka.cluster.Replica");
    public static final KafkaMember REPLICA_BROKER_ID = REPLICA.member("brokerId");
    public static final KafkaMember REPLICA_STATE_SNAPSHOT = REPLICA.member("stateSnapshot");
    public static final KafkaClass REPLICA_STATE =
            named("org.apache.kafka.server.replica.ReplicaState").or("kafka.cluster.ReplicaState");
    public static final KafkaMember REPLICA_LOG_END_OFFSET = REPLICA_STATE.member("logEndOffset");
    public static final KafkaMember REPLICA_LAST_CAUGHT_UP = REPLICA_STATE.member("lastCaughtUpTimeMs");

    // A log and its records.
    /** The order matters: Kafka 4.0 already has the new class, but with only static methods. */
    public static final KafkaClass UNIFIED_LOG = named("kafka.log.UnifiedLog").or("org.apache.kafka.storage.internals.log.UnifiedLog");
    public static final KafkaMember INCREMENT_HIGH_WATERMARK = UNIFIED_LOG.member("maybeIncrementHighWatermark");
    public static final KafkaClass LOG_OFFSET_METADATA = named("org.apache.kafka.storage.internals.log.LogOffsetMetadata");
    public static final KafkaMember READ_RECORDS_INTO = recordClass("FileRecords").member("readInto");
    public static final KafkaClass MEMORY_RECORDS = recordClass("MemoryRecords");
    public static final KafkaMember RECORDS_BUFFER = MEMORY_RECORDS.member("buffer");

    // A fetch on the broker that serves it.
    public static final KafkaClass FETCH_PARTITION_DATA = named("org.apache.kafka.common.requests.FetchRequest$PartitionData");
    /** It moved in Kafka 4.0. */
    public static final KafkaClass FETCH_PARAMS =
            named("org.apache.kafka.server.storage.log.FetchParams").or("org.apache.kafka.storage.internals.log.FetchParams");
    public static final KafkaMember FETCH_REPLICA_ID = FETCH_PARAMS.member("replicaId");
    public static final KafkaClass FETCH_DATA_INFO = named("org.apache.kafka.storage.internals.log.FetchDataInfo");
    public static final KafkaClass LOG_READ_INFO = named("org.apache.kafka.storage.internals.log.LogReadInfo");
    public static final KafkaMember FETCHED_DATA = LOG_READ_INFO.member("fetchedData");

    // A replica fetcher.
    public static final KafkaClass FETCHER_THREAD = named("kafka.server.AbstractFetcherThread");
    public static final KafkaMember FETCHER_PARTITION_LOCK = FETCHER_THREAD.member("partitionMapLock");
    public static final KafkaMember FETCHER_PARTITION_STATES = FETCHER_THREAD.member("partitionStates");
    public static final KafkaClass PARTITION_STATES = named("org.apache.kafka.common.internals.PartitionStates");
    public static final KafkaMember FETCHER_DO_WORK = named("kafka.server.ReplicaFetcherThread").member("doWork");
    public static final KafkaMember BUILD_FETCH_REQUEST =
            named("org.apache.kafka.common.requests.FetchRequest$Builder").member("build");
    public static final KafkaMember SEND_TO_LEADER = named("kafka.server.BrokerBlockingSender").member("sendRequest");
    /** It exists from Kafka 4.1. */
    public static final KafkaClass JAVA_FETCH_STATE = named("org.apache.kafka.server.PartitionFetchState");
    public static final KafkaClass FETCH_STATE = JAVA_FETCH_STATE.or("kafka.server.PartitionFetchState");

    private KafkaNames() {}

    /** Returns a class such as MemoryRecords. Kafka 4.3 moved these classes to an internal package. */
    static KafkaClass recordClass(String name) {
        return named("org.apache.kafka.common.record.internal." + name).or("org.apache.kafka.common.record." + name);
    }

    /** Returns a class such as Request, which was nested in RequestChannel before Kafka 4.4. */
    static KafkaClass networkClass(String name) {
        return named("kafka.network.RequestChannel$" + name).or("org.apache.kafka.network." + name);
    }
}
