// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.kafka;

import io.walbridge.proto.v1.BrokerEndpoint;
import io.walbridge.proto.v1.ConnectionLimits;
import io.walbridge.proto.v1.Credentials;
import io.walbridge.proto.v1.SessionRequest;
import org.apache.kafka.common.Node;
import org.apache.kafka.common.Uuid;
import org.apache.kafka.common.config.AbstractConfig;

import java.net.InetSocketAddress;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/** Extracts the cluster metadata that the daemon needs from the broker's metadata cache. Not thread-safe. */
public final class ClusterView {
    private final KafkaHooks hooks;
    private final KafkaHooks.ForRelay relay;
    private final Object replicaManager;
    private final Object metadataCache;
    private final String listener;
    private final SessionRequest self;
    private final ListenerKeys keys;
    private final ConnectionLimitsView limits;
    private SessionRequest last;
    /** The MetadataImage from which {@link #last} was built. */
    private Object image;

    ClusterView(KafkaHooks hooks, KafkaHooks.ForRelay relay, Object replicaManager, String clusterId, int brokerId) {
        this.hooks = hooks;
        this.relay = relay;
        this.replicaManager = replicaManager;
        try {
            metadataCache = (Object) hooks.metadataCache.invokeExact(replicaManager);
            Object config = (Object) hooks.config.invokeExact(replicaManager);
            Object listenerName = (Object) relay.listenerName.invokeExact(config);
            listener = (String) (Object) relay.listenerValue.invokeExact(listenerName);
            limits = new ConnectionLimitsView(listener);
            self = boundAddress(config().values().get("listeners"), listener).setClusterId(clusterId)
                    .setBrokerId(brokerId)
                    .setSecurityProtocol(((Enum<?>) (Object) relay.securityProtocol.invokeExact(config)).name())
                    .build();
            Object dynamic = (Object) hooks.dynamicConfig.invokeExact(config);
            keys = new ListenerKeys(relay, (List<?>) (Object) relay.reconfigurables.invokeExact(dynamic), listener);
        } catch (Throwable e) {
            throw HookCallException.rethrow(e);
        }
    }

    /** Returns a request with the listener's bound address. The value of listeners is a string or a list. */
    static SessionRequest.Builder boundAddress(Object listeners, String listener) {
        SessionRequest.Builder request = SessionRequest.newBuilder();
        Matcher entry = Pattern.compile("(?i)(?:^|[\\[,\\s])" + Pattern.quote(listener) + "://([^,]*):(\\d+)")
                .matcher(String.valueOf(listeners));
        if (entry.find()) {
            request.setListenerPort(Integer.parseInt(entry.group(2)));
            InetSocketAddress bound = entry.group(1).isEmpty() ? new InetSocketAddress(0)
                    : new InetSocketAddress(entry.group(1), 0);
            if (!bound.isUnresolved() && !bound.getAddress().isAnyLocalAddress()) {
                request.setListenerIp(bound.getAddress().getHostAddress());
            }
        }
        return request;
    }

    /** Returns the inter-broker listener's current keys if it uses TLS, and otherwise the shared secret. */
    public Credentials credentials(String secret) {
        return self.getSecurityProtocol().endsWith("SSL") ? HookCallException.call(keys::current)
                : Credentials.newBuilder().setSecret(secret).build();
    }

    /** Returns the broker's parsed configuration, including defaults. */
    public AbstractConfig config() {
        return HookCallException.call(() -> (AbstractConfig) (Object) hooks.config.invokeExact(replicaManager));
    }

    public FetcherPool newFetcherPool() {
        return new FetcherPool(relay, replicaManager);
    }

    public LeaderTraffic newLeaderTraffic() {
        return new LeaderTraffic(hooks, relay, replicaManager);
    }

    public ProducePipelining newProducePipelining() {
        return new ProducePipelining(replicaManager.getClass().getClassLoader());
    }

    /** Whether the inter-broker listener uses SASL. */
    public boolean hasSasl() {
        return self.getSecurityProtocol().startsWith("SASL");
    }

    /** Returns a topic's name, or its id if it has been deleted. */
    public String topicName(Uuid id) {
        return HookCallException.call(() -> {
            Object topics = (Object) hooks.topics.invokeExact((Object) hooks.image.invokeExact(metadataCache));
            Object topic = (Object) hooks.topicById.invokeExact(topics, (Object) id);
            return topic == null ? id.toString() : (String) (Object) relay.topicName.invokeExact(topic);
        });
    }

    /** Returns a metadata snapshot, which is cached until it changes. It has no brokers before the initial load. */
    public SessionRequest snapshot(boolean enabled) {
        return HookCallException.call(() -> {
            Object newest = (Object) hooks.image.invokeExact(metadataCache);
            ConnectionLimits current =
                    limits.get((AbstractConfig) (Object) hooks.appliedConfig.invokeExact((Object) config()));
            if (last == null || newest != image || enabled != last.getEnabled()
                    || !current.equals(last.getConnectionLimits())) {
                SessionRequest view = read(newest, enabled).toBuilder().setConnectionLimits(current).build();
                last = view.equals(last) ? last : view;
                image = newest;
            }
            return last;
        });
    }

    private SessionRequest read(Object newest, boolean enabled) throws Throwable {
        SessionRequest.Builder view = self.toBuilder().setEnabled(enabled);
        Object cluster = (Object) hooks.cluster.invokeExact(newest);
        for (Object registration : ((Map<?, ?>) (Object) relay.brokers.invokeExact(cluster)).values()) {
            Optional<?> endpoint = (Optional<?>) (Object) relay.node.invokeExact(registration, (Object) listener);
            if (endpoint.isPresent()) {
                Node broker = (Node) endpoint.get();
                view.addBrokers(BrokerEndpoint.newBuilder().setBrokerId(broker.id()).setHost(broker.host())
                        .setPort(broker.port()).setRack(broker.hasRack() ? broker.rack() : "")
                        .setFenced((boolean) hooks.isFenced.invokeExact(registration)));
            }
        }
        return view.build();
    }
}
