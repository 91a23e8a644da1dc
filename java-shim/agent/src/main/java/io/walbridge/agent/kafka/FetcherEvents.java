// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.kafka;

import org.apache.kafka.clients.ClientResponse;
import org.apache.kafka.clients.NetworkClient;
import org.apache.kafka.common.Node;
import org.apache.kafka.common.config.ConfigDef;
import org.apache.kafka.common.memory.MemoryPool;
import org.apache.kafka.common.network.ChannelMetadataRegistry;
import org.apache.kafka.common.network.KafkaChannel;
import org.apache.kafka.common.network.PlaintextChannelBuilder;
import org.apache.kafka.common.network.PlaintextTransportLayer;
import org.apache.kafka.common.network.TransportLayer;
import org.apache.kafka.common.requests.AbstractRequest;

import java.io.IOException;
import java.net.InetSocketAddress;
import java.nio.channels.SelectionKey;
import java.nio.channels.SocketChannel;
import java.util.Map;

/** Entry points for the relay's advice. Public because the advice is inlined into Kafka's classes. */
public final class FetcherEvents {
    /** Null while there is no relay. */
    private static volatile ReplicaFetchers fetchers;
    private static volatile LeaderTraffic traffic;
    private static volatile boolean broken;

    private FetcherEvents() {}

    /** Called before any outbound connection. Returns true if it connected the channel to the daemon instead. */
    public static boolean tryConnect(SocketChannel channel, InetSocketAddress address) throws IOException {
        ReplicaFetchers current = fetchers;
        return current != null && current.connect(channel, address);
    }

    /** Returns a plaintext channel for a loopback connection to the daemon, or null to keep TLS. */
    public static KafkaChannel plainChannel(String id, SelectionKey key, int maxReceiveSize, MemoryPool memory,
                                            ChannelMetadataRegistry registry) throws IOException {
        if (!isDaemonConnection(key)) {
            return null;
        }
        try (PlaintextChannelBuilder plain = new PlaintextChannelBuilder(null)) {
            plain.configure(Map.of());
            return plain.buildChannel(id, key, maxReceiveSize, memory, registry);
        }
    }

    /** Like {@link #plainChannel}, for SASL_SSL. */
    public static TransportLayer plainTransport(SelectionKey key) throws IOException {
        return isDaemonConnection(key) ? new PlaintextTransportLayer(key) : null;
    }

    private static boolean isDaemonConnection(SelectionKey key) throws IOException {
        ReplicaFetchers current = fetchers;
        return current != null && current.isDaemonConnection((SocketChannel) key.channel());
    }

    /** A replica fetcher is about to send a request. */
    public static void sending(NetworkClient client, Node leader, AbstractRequest.Builder<?> request) {
        ReplicaFetchers current = fetchers;
        if (current != null) {
            current.beforeSend(client, leader, request);
        }
    }

    /** A replica fetcher has received a response. */
    public static void received(ClientResponse response) {
        ReplicaFetchers current = fetchers;
        if (current != null) {
            current.afterResponse(response);
        }
    }

    /** A replica fetcher has no request in flight and holds no lock. */
    public static void betweenFetches() {
        ReplicaFetchers current = fetchers;
        if (current != null) {
            current.betweenFetches();
        }
    }

    /** Returns the maximum wait for the Fetch request that this thread is building. */
    public static int maxWaitMs(int configuredMs) {
        ReplicaFetchers current = fetchers;
        return current == null ? configuredMs : current.maxWaitMs(configuredMs);
    }

    /** A leader is about to append records. */
    public static void producing(Object partition, Object records, int requiredAcks) throws Throwable {
        LeaderTraffic current = traffic;
        if (current != null) {
            current.record(partition, records, requiredAcks);
        }
    }

    /** See {@link ReplicaFetchers#afterFailure}. */
    public static ClientResponse failed(AbstractRequest.Builder<?> request, Throwable thrown) {
        ReplicaFetchers current = fetchers;
        return current == null ? null : current.afterFailure(request, thrown);
    }

    /** Registers the KIP's topic configuration, which Kafka would otherwise reject or drop as unknown. */
    public static void topicConfigsDefined(ConfigDef settings) {
        // Not a BOOLEAN: DescribeConfigs would then show true or false for a topic that is routed automatically.
        settings.define(TopicRules.TOPIC_KEY, ConfigDef.Type.STRING, TopicRules.AUTO,
                (name, value) -> TopicRules.parseSetting(value), ConfigDef.Importance.MEDIUM,
                "Whether this topic replicates through Walbridge's object storage: true, false or auto. False also "
                        + "stops its WAL upload, unless it has durable acks.");
    }

    /** Records that a class could not be instrumented. Running with only some hooks is unsafe. */
    static void markBroken() {
        broken = true;
        fetchers = null;
    }

    static boolean isBroken() {
        return broken;
    }

    /** Activates the hooks, or returns false if instrumentation failed. All hooked classes must be loaded. */
    public static boolean enable(ReplicaFetchers replicaFetchers, LeaderTraffic leaderTraffic) {
        if (!broken) {
            fetchers = replicaFetchers;
            traffic = leaderTraffic;
        }
        return !broken;
    }

    public static void disable() {
        fetchers = null;
        traffic = null;
    }
}
