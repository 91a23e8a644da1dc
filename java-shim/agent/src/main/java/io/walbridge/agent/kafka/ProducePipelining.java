// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.kafka;

import io.walbridge.agent.kafka.PipelinedConnection.Kind;
import io.walbridge.proto.v1.RelayedTopic;
import io.walbridge.proto.v1.Routes;
import io.walbridge.shim.ProtoMapping;
import org.apache.kafka.common.message.ProduceRequestData.TopicProduceData;
import org.apache.kafka.common.requests.AbstractRequest;
import org.apache.kafka.common.requests.ProduceRequest;
import org.apache.kafka.common.requests.RequestContext;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

import java.util.HashSet;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.atomic.LongAdder;

/**
 * Lets the broker read a connection's next request once the previous produce request is in the leader's log. Appends
 * and responses stay in order; only the waits for replication overlap (ADR 23). Thread-safe.
 */
public final class ProducePipelining {
    private static final Logger LOG = LoggerFactory.getLogger(ProducePipelining.class);

    /** The pipelined requests that a handler has yet to append. */
    final Map<RequestContext, ProcessorPipeline> appending = new ConcurrentHashMap<>();
    final LongAdder pipelinedRequests = new LongAdder();
    /** Resolved when pipelining is first enabled. */
    volatile KafkaHooks.ForPipelining hooks;

    private final ClassLoader loader;
    private volatile boolean enabled;
    /** Names and Uuids: Produce identifies topics by ID from version 13, in Kafka 4.1. */
    private volatile Set<Object> relayedTopics = Set.of();

    ProducePipelining(ClassLoader loader) {
        this.loader = loader;
    }

    /** Applies to subsequent requests. If a hook is missing, logs an error and stays disabled. */
    public synchronized void setEnabled(boolean enable) {
        if (enable == enabled) {
            return;
        }
        try {
            if (hooks == null) {
                hooks = new KafkaHooks.ForPipelining(loader);
            }
            enabled = enable && PipelineEvents.activate(this);
            LOG.info("Produce pipelining is {}", enabled ? "enabled" : "disabled");
        } catch (HookMismatchException | LinkageError e) {
            LOG.error("Produce pipelining is not supported on Kafka {}", KafkaVersion.get(), e);
        }
    }

    /** Replaces the relayed topics that this broker leads. */
    public void setRoutes(Routes routes) {
        Set<Object> topics = new HashSet<>();
        for (RelayedTopic topic : routes.getTopicsList()) {
            topics.add(topic.getName());
            topics.add(ProtoMapping.uuid(topic.getTopicId()));
        }
        relayedTopics = topics;
    }

    /** Returns how many requests were read while their connection had a pending one. */
    public long pipelinedRequests() {
        return pipelinedRequests.sum();
    }

    boolean isEnabled() {
        return enabled;
    }

    Kind classify(AbstractRequest request) throws Throwable {
        // A transactional append may run after the handler has returned, once the coordinator has verified it.
        if (!enabled || !(request instanceof ProduceRequest produce) || produce.acks() != -1
                || produce.transactionalId() != null) {
            return Kind.OTHER;
        }
        for (TopicProduceData topic : produce.data().topicData()) {
            Object key = topic.name();
            if (topic.name().isEmpty() && hooks.topicId != null) {
                key = (Object) hooks.topicId.invokeExact((Object) topic);
            }
            if (relayedTopics.contains(key)) {
                return Kind.RELAYED_PRODUCE;
            }
        }
        return Kind.DIRECT_PRODUCE;
    }

    RequestContext context(Object request) throws Throwable {
        return (RequestContext) (Object) hooks.context.invokeExact(request);
    }

    void appended(Object request) throws Throwable {
        RequestContext context = context(request);
        ProcessorPipeline processor = appending.remove(context);
        if (processor != null) {
            processor.appended(context);
        }
    }
}
