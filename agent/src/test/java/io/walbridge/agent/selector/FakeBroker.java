// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.selector;

import static org.junit.jupiter.api.Assertions.assertSame;

import io.walbridge.agent.broker.PartitionHooks;
import io.walbridge.agent.hook.StockKafka;
import io.walbridge.agent.hook.Stubs;
import io.walbridge.agent.zones.Zones;
import io.walbridge.proto.v1.SelectorEvent;
import io.walbridge.proto.v1.SelectorReason;
import org.apache.kafka.common.IsolationLevel;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.internals.PartitionStates;
import org.apache.kafka.common.message.FetchRequestData;
import org.apache.kafka.common.message.FetchResponseData;
import org.apache.kafka.common.network.ClientInformation;
import org.apache.kafka.common.network.ListenerName;
import org.apache.kafka.common.protocol.ApiKeys;
import org.apache.kafka.common.requests.FetchRequest;
import org.apache.kafka.common.requests.RequestAndSize;
import org.apache.kafka.common.requests.RequestContext;
import org.apache.kafka.common.requests.RequestHeader;
import org.apache.kafka.common.security.auth.KafkaPrincipal;
import org.apache.kafka.common.security.auth.SecurityProtocol;

import java.lang.reflect.Field;
import java.net.InetAddress;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Collection;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.atomic.AtomicReference;
import java.util.concurrent.locks.ReentrantLock;

/**
 * Runs a selector on stubs of real Kafka classes, in virtual time. A test changes the fields, and calls the selector as Kafka would.
 *
 * <p>This is broker 1 in zone a, with one partition. Brokers 2 and 4 are in zone b, and have both listeners. Broker 3 is in zone c,
 * and has only the internal listener. A consumer without a rack is in zone b if this broker leads, and otherwise in zone a.
 */
final class FakeBroker implements AutoCloseable {
    static final TopicPartition NAME = new TopicPartition("orders", 0);
    static final String INTERNAL = "INTERNAL";
    static final String EXTERNAL = "EXTERNAL";
    static final short FETCH_VERSION = 12;
    static final int ID = 1;
    /** The result of {@link Consumer#fetch} if the selector makes this broker serve the consumer. */
    static final int SERVED = -1;
    /** The result of {@link Consumer#fetch} if the selector leaves the choice to Kafka. */
    static final int LEFT_TO_KAFKA = -2;
    private static final ClassLoader KAFKA = StockKafka.loaderForRequests();

    // The partition according to the metadata.
    int leader;
    int leaderEpoch = 7;
    int[] isr = {1, 2, 3, 4};
    /** The followers as their leader sees them, by broker id. */
    final Map<Integer, Follower> followers = new HashMap<>();

    // The local log.
    String cleanupPolicy = "delete";
    long logStart = 10;
    long highWatermark = 90;
    long lastStableOffset = 80;
    long logEnd = 100;
    /** How often the fetches that wait for the high watermark have been completed. */
    int completions;

    // The replica fetcher.
    final PartitionStates<Object> fetchStates = new PartitionStates<>();
    final ReentrantLock partitionLock = new ReentrantLock();

    final Object partition;
    final Selector selector;
    private final Object fetcher;
    private final Zones zones = new Zones();
    private final SelectorConfig config = new SelectorConfig();
    /** It starts below zero, because System.nanoTime has an arbitrary origin. */
    private long now = -Duration.ofDays(1).toNanos();
    private int connections;

    /** @param properties the broker's static properties, in addition to those that every broker needs */
    FakeBroker(int leader, Map<String, String> properties) throws Exception {
        this.leader = leader;
        for (int id : List.of(2, 3)) {
            followers.put(id, new Follower(id, true, Duration.ZERO, 10, 100));
        }
        fetchStates.update(NAME, new Object());
        partition = stubPartition();
        fetcher = instance("kafka.server.ReplicaFetcherThread", Map.of("partitionMapLock", partitionLock, "partitionStates", fetchStates));
        Object metadata = stub("kafka.server.metadata.KRaftMetadataCache", Map.of("getImage", arguments -> metadataImage()));
        Object kafkaConfig = kafkaConfig(properties);
        Object replicaManager = Stubs.withMethods(type("kafka.server.ReplicaManager"), Map.of("config", kafkaConfig, "metadataCache", metadata));
        selector = new Selector(new PartitionHooks(KAFKA), replicaManager, zones, config, new Consumers(zones, config), () -> now);
        reconfigure(Map.of());
    }

    @Override
    public void close() {
        selector.close();
    }

    void advance(Duration time) {
        now += time.toNanos();
    }

    /** The selector is enabled unless the properties disable it. */
    void reconfigure(Map<String, String> changes) {
        String consumerZone = leader == ID ? "b" : "a";
        Map<String, String> properties = new HashMap<>(Map.of(Zones.SELECTOR, "true", Zones.SUBNETS, "127.0.0.0/8=" + consumerZone));
        properties.putAll(changes);
        zones.reconfigure(properties);
        config.reconfigure(properties);
    }

    /** Returns the reasons that the status reports. */
    List<SelectorReason> reasons() {
        return selector.status().getEventsList().stream().map(SelectorEvent::getReason).toList();
    }

    /** A consumer on a new connection. By default, it is a Java consumer without a rack. */
    final class Consumer {
        private final String connection = "connection-" + connections++;
        String clientId = "billing";
        ClientInformation library = new ClientInformation("apache-kafka-java", "4.0.2");
        String rack = "";
        String listener = EXTERNAL;
        long offset = 50;
        IsolationLevel isolation = IsolationLevel.READ_UNCOMMITTED;

        Consumer withRack(String rack) {
            this.rack = rack;
            return this;
        }

        Consumer withLibrary(String name, String version) {
            library = new ClientInformation(name, version);
            return this;
        }

        /** Returns the preferred read replica, {@link #SERVED} or {@link #LEFT_TO_KAFKA}. */
        int fetch() throws Throwable {
            startRead(request());
            try {
                Object option = selector.select(partition, offset);
                int choice = option == null ? LEFT_TO_KAFKA : toJava(option).orElse(SERVED);
                if (choice < 0) {
                    Object readInfo = new Object();
                    assertSame(readInfo, selector.afterRead(partition, null, null, readInfo));
                }
                return choice;
            } finally {
                selector.endRead();
            }
        }

        /** Like {@link #fetch}, but after the hold with which a leader starts each connection. */
        int fetchAfterHold() throws Throwable {
            fetch();
            advance(RedirectBackoff.MIN_HOLD);
            return fetch();
        }

        Object request() throws ReflectiveOperationException {
            FetchRequestData data = new FetchRequestData().setRackId(rack).setMaxWaitMs(500).setIsolationLevel(isolation.id());
            return toRequest(connection, this, new FetchRequest(data, FETCH_VERSION));
        }
    }

    Consumer consumer() {
        return new Consumer();
    }

    /** Receives a fetch from a follower. */
    void followerFetches(int id, boolean runsSelector) throws Throwable {
        FetchRequest request = new FetchRequest(new FetchRequestData().setReplicaId(id), FETCH_VERSION);
        if (runsSelector) {
            Announcements.addTo(request);
        }
        startRead(toRequest("follower", consumer(), request));
        selector.endRead();
    }

    /** Lets the replica fetcher build its next request, whose configured wait is 500 ms. */
    FetchRequest sendReplicaFetch() throws Throwable {
        selector.betweenFetches(fetcher);
        FetchRequest request = new FetchRequest(new FetchRequestData().setReplicaId(ID).setMaxWaitMs(500), FETCH_VERSION);
        selector.beforeFetch(request);
        return request;
    }

    /** Returns a response that has the partition. */
    static FetchResponseData response(FetchResponseData.PartitionData data) {
        var topic = new FetchResponseData.FetchableTopicResponse().setTopic(NAME.topic()).setPartitions(List.of(data));
        return new FetchResponseData().setResponses(List.of(topic));
    }

    @SuppressWarnings("unchecked")
    private void startRead(Object request) throws Throwable {
        Field field = type("kafka.server.KafkaRequestHandler$").getDeclaredField("kafka$server$KafkaRequestHandler$$threadCurrentRequest");
        field.setAccessible(true);
        ThreadLocal<Object> currentRequest = (ThreadLocal<Object>) field.get(null);
        currentRequest.set(request);
        try {
            selector.startRead(/* isFromPurgatory= */ false);
        } finally {
            currentRequest.remove();
        }
    }

    private static Object toRequest(String connection, Consumer sender, FetchRequest body) throws ReflectiveOperationException {
        RequestContext context = new RequestContext(new RequestHeader(ApiKeys.FETCH, FETCH_VERSION, sender.clientId, 0), connection,
                InetAddress.getLoopbackAddress(), KafkaPrincipal.ANONYMOUS, new ListenerName(sender.listener),
                SecurityProtocol.PLAINTEXT, sender.library, false);
        return instance("kafka.network.RequestChannel$Request", Map.of("context", context, "bodyAndSize", new RequestAndSize(body, 0)));
    }

    private Object stubPartition() throws ReflectiveOperationException {
        Object log = stub("kafka.log.UnifiedLog", Map.of(
                "config", arguments -> type("org.apache.kafka.storage.internals.log.LogConfig").getConstructor(Map.class)
                        .newInstance(Map.of("cleanup.policy", cleanupPolicy)),
                "logStartOffset", arguments -> logStart,
                "highWatermark", arguments -> highWatermark,
                "lastStableOffset", arguments -> lastStableOffset,
                "logEndOffset", arguments -> logEnd,
                "maybeUpdateHighWatermark", arguments -> {
                    highWatermark = (Long) arguments[0];
                    return null;
                }));
        return stub("kafka.cluster.Partition", Map.of(
                "topicPartition", arguments -> NAME,
                "isLeader", arguments -> leader == ID,
                "getLeaderEpoch", arguments -> leaderEpoch,
                "log", arguments -> type("scala.Option").getMethod("apply", Object.class).invoke(null, log),
                "remoteReplicas", arguments -> remoteReplicas(),
                "tryCompleteDelayedRequests", arguments -> {
                    if (partitionLock.isLocked()) {
                        throw new IllegalStateException("Completing a fetch under the fetcher's lock can deadlock");
                    }
                    completions++;
                    return null;
                }));
    }

    private Object remoteReplicas() throws ReflectiveOperationException {
        List<Object> replicas = new ArrayList<>();
        for (Follower follower : followers.values()) {
            // Kafka uses the wall clock here. A follower without lag fetched in the future, so it stays healthy in a slow test.
            Duration lag = follower.lag().isZero() ? Duration.ofHours(-1) : follower.lag();
            long lastCaughtUpMs = System.currentTimeMillis() - lag.toMillis();
            Object state = instance("kafka.cluster.ReplicaState", Map.of("logStartOffset", follower.logStartOffset(),
                    "logEndOffsetMetadata", offsetMetadata(follower.logEndOffset()), "lastCaughtUpTimeMs", lastCaughtUpMs));
            replicas.add(instance("kafka.cluster.Replica",
                    Map.of("brokerId", follower.id(), "replicaState", new AtomicReference<>(state))));
        }
        return type("scala.jdk.javaapi.CollectionConverters").getMethod("asScala", Collection.class).invoke(null, replicas);
    }

    private static Object offsetMetadata(long offset) throws ReflectiveOperationException {
        return type("org.apache.kafka.storage.internals.log.LogOffsetMetadata").getConstructor(long.class).newInstance(offset);
    }

    private static Object kafkaConfig(Map<String, String> additions) throws ReflectiveOperationException {
        Map<String, String> properties = new HashMap<>(Map.of("process.roles", "broker", "node.id", "1", "broker.rack", "a",
                "controller.listener.names", "CONTROLLER", "controller.quorum.voters", "0@localhost:9093"));
        properties.putAll(additions);
        return type("kafka.server.KafkaConfig").getConstructor(Map.class, boolean.class).newInstance(properties, false);
    }

    private Object metadataImage() throws ReflectiveOperationException {
        Map<Integer, Object> brokers = Map.of(
                2, registration("b", Map.of(INTERNAL, "endpoint", EXTERNAL, "endpoint")),
                3, registration("c", Map.of(INTERNAL, "endpoint")),
                4, registration("b", Map.of(INTERNAL, "endpoint", EXTERNAL, "endpoint")));
        Object assignment = instance("org.apache.kafka.metadata.PartitionRegistration", Map.of("leader", leader, "isr", isr));
        Object topic = instance("org.apache.kafka.image.TopicImage", Map.of("partitions", Map.of(NAME.partition(), assignment)));
        Object topicsByName = type("org.apache.kafka.server.immutable.ImmutableMap").getMethod("singleton", Object.class, Object.class)
                .invoke(null, NAME.topic(), topic);
        return instance("org.apache.kafka.image.MetadataImage", Map.of(
                "cluster", instance("org.apache.kafka.image.ClusterImage", Map.of("brokers", brokers)),
                "topics", instance("org.apache.kafka.image.TopicsImage", Map.of("topicsByName", topicsByName))));
    }

    private static Object registration(String rack, Map<String, String> listeners) throws ReflectiveOperationException {
        return instance("org.apache.kafka.metadata.BrokerRegistration", Map.of("rack", Optional.of(rack), "listeners", listeners));
    }

    @SuppressWarnings("unchecked")
    private static Optional<Integer> toJava(Object option) throws ReflectiveOperationException {
        return (Optional<Integer>) type("scala.jdk.javaapi.OptionConverters").getMethod("toJava", type("scala.Option")).invoke(null, option);
    }

    private static Object stub(String name, Map<String, Stubs.Answer> answers) throws ReflectiveOperationException {
        return Stubs.withAnswers(type(name), answers);
    }

    static Object instance(String name, Map<String, ?> fields) throws ReflectiveOperationException {
        return Stubs.withFields(type(name), fields);
    }

    private static Class<?> type(String name) throws ClassNotFoundException {
        return KAFKA.loadClass(name);
    }
}
