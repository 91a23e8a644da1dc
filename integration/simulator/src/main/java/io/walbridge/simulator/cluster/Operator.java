// SPDX-License-Identifier: Apache-2.0
package io.walbridge.simulator.cluster;

import io.walbridge.simulator.runtime.Scheduler;
import io.walbridge.simulator.runtime.VirtualTime;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.AlterConfigOp;
import org.apache.kafka.clients.admin.ConfigEntry;
import org.apache.kafka.clients.admin.ListTopicsOptions;
import org.apache.kafka.clients.admin.NewPartitionReassignment;
import org.apache.kafka.clients.admin.NewPartitions;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.admin.RecordsToDelete;
import org.apache.kafka.clients.admin.TopicDescription;
import org.apache.kafka.common.ElectionType;
import org.apache.kafka.common.KafkaFuture;
import org.apache.kafka.common.TopicCollection;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.TopicPartitionInfo;
import org.apache.kafka.common.TopicPartitionReplica;
import org.apache.kafka.common.Uuid;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.errors.ApiException;
import org.apache.kafka.common.errors.InvalidPartitionsException;
import org.apache.kafka.common.errors.TopicExistsException;
import org.apache.kafka.common.errors.UnknownTopicIdException;
import org.apache.kafka.common.quota.ClientQuotaAlteration;
import org.apache.kafka.common.quota.ClientQuotaEntity;
import org.apache.kafka.common.requests.DeleteRecordsRequest;

import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Collection;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Properties;
import java.util.Set;
import java.util.TreeMap;
import java.util.concurrent.ExecutionException;
import java.util.function.Predicate;
import java.util.function.Supplier;

/** Administers the cluster through Kafka's Admin client. A call is retried until it succeeds, unless noted. */
public final class Operator {
    /** Stands for the default of all brokers in {@link #brokerResource}. */
    public static final int ALL_BROKERS = 0;

    private static final Duration RETRY_TIMEOUT = Duration.ofSeconds(60);
    private static final Duration RETRY_BACKOFF = Duration.ofMillis(100);
    /** In this time, every healthy broker applies a change of the metadata. */
    private static final Duration METADATA_DELAY = Duration.ofMillis(100);

    private final ClusterSpec spec;
    private final TopicCatalog topics;
    private final Admin admin;

    /** A partition's state in the metadata. The leader is -1 if there is none. */
    public record PartitionState(TopicPartition partition, int leader, List<Integer> replicas, List<Integer> isr) {
        public boolean isFullyReplicated() {
            return leader >= 0 && isr.containsAll(replicas);
        }

        public List<Integer> followers() {
            return replicas.stream().filter(id -> id != leader).toList();
        }
    }

    public Operator(Cluster cluster) {
        this(cluster, cluster.brokers());
    }

    public Operator(Cluster cluster, List<KafkaNode> bootstrapServers) {
        this(cluster, "bootstrap.servers", Cluster.endpoints(bootstrapServers));
    }

    private Operator(Cluster cluster, String bootstrapKey, String endpoints) {
        spec = cluster.spec();
        topics = cluster.topics();
        Properties properties = cluster.clientProperties("operator");
        properties.remove("bootstrap.servers");
        properties.put(bootstrapKey, endpoints);
        properties.put("request.timeout.ms", "1000");
        properties.put("default.api.timeout.ms", "3000");
        admin = Admin.create(properties);
    }

    /**
     * Returns an operator that can only configure, but whose changes apply in order. A broker that is cut off can instead forward a
     * request long after its retry has succeeded.
     */
    public static Operator atController(Cluster cluster) {
        return new Operator(cluster, "bootstrap.controllers", Cluster.CONTROLLER_ENDPOINT);
    }

    public void close() {
        admin.close();
    }

    public static ConfigResource brokerResource(int id) {
        return new ConfigResource(ConfigResource.Type.BROKER, id == ALL_BROKERS ? "" : Integer.toString(id));
    }

    public static ConfigResource topicResource(String name) {
        return new ConfigResource(ConfigResource.Type.TOPIC, name);
    }

    /** Creates the topics of the specification. It is not retried, because no fault has begun yet. */
    public void createTopics() throws ExecutionException, InterruptedException {
        var result = admin.createTopics(spec.topics().stream().map(Operator::newTopic).toList());
        for (TopicSpec topic : spec.topics()) {
            topics.onCreated(topic, result.topicId(topic.name()).get());
        }
    }

    private static NewTopic newTopic(TopicSpec topic) {
        Map<Integer, List<Integer>> assignment = new TreeMap<>();
        topic.replicas().forEach(replicas -> assignment.put(assignment.size(), replicas));
        return new NewTopic(topic.name(), assignment).configs(topic.configs());
    }

    /** Deletes a topic by its id, so that a delayed duplicate of the request cannot delete its successor. */
    public void deleteTopic(String name) throws InterruptedException {
        topics.onDeleted(name);
        TopicCollection id = TopicCollection.ofTopicIds(List.of(topics.idOf(name)));
        retryUntilDone(() -> admin.deleteTopics(id).all(), UnknownTopicIdException.class);
    }

    /** Creates a deleted topic again. */
    public void recreateTopic(String name) throws InterruptedException {
        TopicSpec topic = spec.topic(name);
        retryUntilDone(() -> admin.createTopics(List.of(newTopic(topic))).all(), TopicExistsException.class);
        while (true) {
            Uuid id = retry(() -> admin.describeTopics(List.of(name)).topicNameValues().get(name)).topicId();
            if (topics.nameOf(id) == null) {
                topics.onCreated(topic, id);
                return;
            }
            VirtualTime.sleep(RETRY_BACKOFF); // The broker has described a deleted topic from stale metadata.
        }
    }

    public void addPartition(String name) throws InterruptedException {
        int index = topics.partitionsOf(name).size();
        NewPartitions change = NewPartitions.increaseTo(index + 1, List.of(spec.topic(name).replicasOf(index)));
        retryUntilDone(() -> admin.createPartitions(Map.of(name, change)).all(), InvalidPartitionsException.class);
        topics.onPartitionAdded(new TopicPartition(name, index));
    }

    /** Deletes a partition's records below its high watermark. It is not retried, because each attempt has a new offset. */
    public void deleteRecords(TopicPartition partition) throws ExecutionException, InterruptedException {
        admin.deleteRecords(Map.of(partition, RecordsToDelete.beforeOffset(DeleteRecordsRequest.HIGH_WATERMARK))).all().get();
    }

    /** Sets a dynamic configuration, or deletes it if the value is null. */
    public void configure(ConfigResource resource, String key, String value) throws InterruptedException {
        AlterConfigOp change = new AlterConfigOp(new ConfigEntry(key, value),
                value == null ? AlterConfigOp.OpType.DELETE : AlterConfigOp.OpType.SET);
        retry(() -> admin.incrementalAlterConfigs(Map.of(resource, List.of(change))).all());
    }

    /** Sets a client's quota, or deletes it if the value is null. */
    public void setQuota(String clientId, String key, Double value) throws InterruptedException {
        ClientQuotaAlteration change = new ClientQuotaAlteration(new ClientQuotaEntity(Map.of(ClientQuotaEntity.CLIENT_ID, clientId)),
                List.of(new ClientQuotaAlteration.Op(key, value)));
        retry(() -> admin.alterClientQuotas(List.of(change)).all());
    }

    /** Starts a reassignment. */
    public void reassign(TopicPartition partition, List<Integer> replicas) throws InterruptedException {
        retry(() -> admin.alterPartitionReassignments(Map.of(partition, Optional.of(new NewPartitionReassignment(replicas)))).all());
    }

    /** Starts to move a replica to another log directory of its broker. It is not retried, because the replica may be gone. */
    public void moveReplica(int broker, TopicPartition partition, Path logDirectory) throws ExecutionException, InterruptedException {
        TopicPartitionReplica replica = new TopicPartitionReplica(partition.topic(), partition.partition(), broker);
        admin.alterReplicaLogDirs(Map.of(replica, logDirectory.toString())).all().get();
    }

    /** Requests elections. It ignores partitions for which none is needed or possible. */
    public void elect(ElectionType type, Collection<TopicPartition> partitions) throws InterruptedException {
        retry(() -> admin.electLeaders(type, new LinkedHashSet<>(partitions)).partitions());
    }

    /**
     * Makes each partition's current leader its preferred one. Otherwise the relay expects a preferred election, and keeps the
     * partition direct. That election would have the same result, but it would be one more fault.
     */
    public void preferCurrentLeaders() throws InterruptedException {
        VirtualTime.sleep(METADATA_DELAY); // Right after an election, a broker can still describe the old leader.
        for (PartitionState state : describeAll()) {
            if (state.leader >= 0 && state.leader != state.replicas.get(0) && !isReassigning()) {
                List<Integer> replicas = new ArrayList<>(state.followers());
                replicas.add(0, state.leader);
                reassign(state.partition, replicas);
            }
        }
    }

    public boolean isReassigning() throws InterruptedException {
        return !retry(() -> admin.listPartitionReassignments().reassignments()).isEmpty();
    }

    public PartitionState describe(TopicPartition partition) throws InterruptedException {
        return describeAll().stream().filter(state -> state.partition.equals(partition)).findFirst().orElseThrow();
    }

    /** Describes the partitions of all topics, including internal ones. */
    public List<PartitionState> describeAll() throws InterruptedException {
        Set<String> names = retry(() -> admin.listTopics(new ListTopicsOptions().listInternal(true)).names());
        List<PartitionState> states = new ArrayList<>();
        for (TopicDescription topic : new TreeMap<>(retry(() -> admin.describeTopics(names).allTopicNames())).values()) {
            for (TopicPartitionInfo info : topic.partitions()) {
                states.add(new PartitionState(new TopicPartition(topic.name(), info.partition()),
                        info.leader() == null ? -1 : info.leader().id(),
                        info.replicas().stream().map(node -> node.id()).toList(),
                        info.isr().stream().map(node -> node.id()).toList()));
            }
        }
        return states;
    }

    /** @param alreadyDone the error that a request gets if an earlier attempt has succeeded without a response */
    private static void retryUntilDone(Supplier<KafkaFuture<Void>> call, Class<? extends ApiException> alreadyDone)
            throws InterruptedException {
        retry(call, alreadyDone::isInstance);
    }

    private static <T> T retry(Supplier<KafkaFuture<T>> call) throws InterruptedException {
        return retry(call, error -> false);
    }

    /** Returns null if the call fails with an accepted error. */
    private static <T> T retry(Supplier<KafkaFuture<T>> call, Predicate<Throwable> isAccepted) throws InterruptedException {
        long deadline = VirtualTime.after(RETRY_TIMEOUT);
        while (true) {
            try {
                return call.get().get();
            } catch (ExecutionException e) {
                if (isAccepted.test(e.getCause())) {
                    return null;
                }
                if (Scheduler.now() > deadline) {
                    throw new IllegalStateException("an Admin request keeps failing with " + e.getCause(), e);
                }
                VirtualTime.sleep(RETRY_BACKOFF);
            }
        }
    }
}
