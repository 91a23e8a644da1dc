// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.pipelining;

import io.walbridge.agent.pipelining.PipelinedConnection.Kind;
import org.apache.kafka.common.network.KafkaChannel;
import org.apache.kafka.common.network.KafkaChannel.ChannelMuteEvent;
import org.apache.kafka.common.network.NetworkReceive;
import org.apache.kafka.common.network.NetworkSend;
import org.apache.kafka.common.network.Selector;
import org.apache.kafka.common.protocol.ApiKeys;
import org.apache.kafka.common.requests.RequestAndSize;
import org.apache.kafka.common.requests.RequestContext;

import java.nio.ByteBuffer;
import java.time.Duration;
import java.util.Deque;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Queue;
import java.util.Set;
import java.util.concurrent.ConcurrentLinkedQueue;

/**
 * Applies the decisions of {@link PipelinedConnection} to the connections of one network thread, which Kafka calls a
 * processor. A connection is tracked from a relayed produce request until it is idle. Only {@link #appended} may be
 * called from other threads.
 */
final class ProcessorPipeline {
    /** Above this number of incomplete requests, further ones are not pipelined. It bounds the produce purgatory. */
    private static final int MAX_REQUESTS = 4096;
    private static final Duration SWEEP_INTERVAL = Duration.ofSeconds(1);

    private final ProducePipelining pipelining;
    private final PipelineHooks hooks;
    private final Selector selector;
    private final Deque<Object> responseQueue;
    private final Map<String, PipelinedConnection> connections = new HashMap<>();
    private final Map<String, NetworkReceive> deferred = new HashMap<>();
    private final Queue<RequestContext> appended = new ConcurrentLinkedQueue<>();
    /** Tracked requests without a response, including those of closed connections. */
    private final Set<RequestContext> incomplete = new HashSet<>();
    private long sweptAt = System.nanoTime();

    ProcessorPipeline(ProducePipelining pipelining, Selector selector, Deque<Object> responseQueue) {
        this.pipelining = pipelining;
        this.hooks = pipelining.hooks;
        this.selector = selector;
        this.responseQueue = responseQueue;
    }

    /** Kafka is about to queue the request for a handler, and then to mute its connection. */
    void received(Object request) throws Throwable {
        RequestContext context = pipelining.requests.context(request);
        RequestAndSize body = pipelining.requests.bodyAndSize(request);
        Kind kind = incomplete.size() < MAX_REQUESTS ? pipelining.classify(body.request) : Kind.OTHER;
        PipelinedConnection connection = connections.get(context.connectionId);
        if (connection == null) {
            if (kind != Kind.RELAYED_PRODUCE) {
                return;
            }
            connection = new PipelinedConnection(System.nanoTime());
            connections.put(context.connectionId, connection);
        }
        if (connection.pendingRequests() > 0) {
            pipelining.pipelinedRequests.increment();
        }
        incomplete.add(context);
        if (connection.received(context, kind, body.size, System.nanoTime())) {
            pipelining.appending.put(context, this);
        }
    }

    void appended(RequestContext request) {
        appended.add(request);
        selector.wakeup();
    }

    /** Runs before each poll. */
    void resumeReads() {
        for (RequestContext request; (request = appended.poll()) != null; ) {
            String id = request.connectionId;
            PipelinedConnection connection = connections.get(id);
            if (connection != null) {
                connection.appended(request);
                if (!staysMuted(id) && selector.channel(id) != null) {
                    selector.unmute(id);
                }
            }
        }
        long now = System.nanoTime();
        if (now - sweptAt >= SWEEP_INTERVAL.toNanos()) {
            sweptAt = now;
            connections.entrySet().removeIf(e -> e.getValue().isIdle(now, pipelining.isEnabled())
                    || releaseIfClosed(e.getKey(), e.getValue()));
        }
    }

    private boolean releaseIfClosed(String id, PipelinedConnection connection) {
        KafkaChannel closing = selector.closingChannel(id);
        if (closing != null && closing.hasSend()) {
            // The selector keeps a muted, disconnected channel until a new send fails, but all other responses wait
            // for the current send, which cannot complete.
            selector.send(new NetworkSend(id, null));
        }
        if (exists(id)) {
            return false;
        }
        responseQueue.addAll(connection.heldResponses()); // Kafka updates the request metrics and discards them.
        return true;
    }

    private boolean exists(String id) {
        return selector.channel(id) != null || selector.closingChannel(id) != null;
    }

    /** Returns true if the response must wait for an earlier one. It is then queued again later. */
    boolean hold(Object response) throws Throwable {
        if (hooks.startThrottling.isInstance(response) || hooks.endThrottling.isInstance(response)) {
            return false;
        }
        RequestContext context = pipelining.requests.context((Object) hooks.requestOf.invokeExact(response));
        incomplete.remove(context);
        if (pipelining.appending.remove(context) != null) { // The handler responded before it returned, or never ran.
            appended(context);
        }
        PipelinedConnection connection = connections.get(context.connectionId);
        return connection != null && connection.hold(context, response);
    }

    /** Returns false if the connection is not tracked, so that Kafka handles the event. */
    boolean handleMuteEvent(String id, ChannelMuteEvent event) {
        PipelinedConnection connection = connections.get(id);
        if (connection == null) {
            return false;
        }
        if (event == ChannelMuteEvent.RESPONSE_SENT) {
            Object next = connection.responseSent();
            if (next != null) {
                responseQueue.addFirst(next);
            } else if (deferred.containsKey(id)) {
                selector.wakeup();
            }
        } else if (event == ChannelMuteEvent.THROTTLE_STARTED) {
            // Muting takes effect after the next request. A partly read one would hold pooled memory while muted.
            connection.throttleStarted();
        } else if (event == ChannelMuteEvent.THROTTLE_ENDED) {
            connection.throttleEnded(System.nanoTime());
        }
        return true;
    }

    boolean staysMuted(String id) {
        PipelinedConnection connection = connections.get(id);
        return deferred.containsKey(id) || connection != null && !connection.mayRead();
    }

    /**
     * Runs after each poll, and defers SASL re-authentication until the connection has no pending request. The
     * authenticator writes directly to the socket, so its response would overtake or corrupt the others. A request
     * on an expired session is deferred too, because it makes Kafka close the connection.
     */
    void filterReceives() throws Throwable {
        if (connections.isEmpty() && deferred.isEmpty()) {
            return;
        }
        @SuppressWarnings("unchecked")
        var receives = (Map<String, NetworkReceive>) (Object) hooks.completedReceives.invokeExact((Object) selector);
        for (var iterator = receives.values().iterator(); iterator.hasNext(); ) {
            NetworkReceive receive = iterator.next();
            String id = receive.source();
            if (!hasPendingRequests(id)) {
                continue;
            }
            if (!exists(id)) { // A send failed in the same poll. Kafka does not expect that, and would leak the buffer.
                iterator.remove();
                receive.close();
            } else if (isHandshake(receive.payload()) || isSessionExpired(id)) {
                iterator.remove();
                deferred.put(id, receive);
                selector.mute(id);
            }
        }
        for (String id : List.copyOf(deferred.keySet())) {
            if (!exists(id)) {
                deferred.remove(id).close();
            } else if (!hasPendingRequests(id)) {
                receives.put(id, deferred.remove(id));
                selector.unmute(id);
            }
        }
    }

    private boolean hasPendingRequests(String id) {
        PipelinedConnection connection = connections.get(id);
        return connection != null && connection.pendingRequests() > 0;
    }

    private boolean isSessionExpired(String id) {
        KafkaChannel channel = selector.channel(id);
        return channel != null && channel.serverAuthenticationSessionExpired(System.nanoTime());
    }

    private static boolean isHandshake(ByteBuffer request) {
        return request.remaining() >= Short.BYTES && request.getShort(request.position()) == ApiKeys.SASL_HANDSHAKE.id;
    }
}
