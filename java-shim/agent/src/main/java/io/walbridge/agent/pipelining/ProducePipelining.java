// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.pipelining;

import io.walbridge.agent.broker.Requests;
import io.walbridge.agent.hook.HookMismatchException;
import io.walbridge.agent.hook.KafkaVersion;
import io.walbridge.agent.pipelining.PipelinedConnection.Kind;
import org.apache.kafka.common.Uuid;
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
 * and responses stay in order; only the waits for replication overlap (ADR 20). Thread-safe.
 */
public final class ProducePipelining {
    private static final Logger LOG = LoggerFactory.getLogger(ProducePipelining.class);

    /** The pipelined requests that a handler has yet to append. */
    final Map<RequestContext, ProcessorPipeline> appending = new ConcurrentHashMap<>();
    final LongAdder pipelinedRequests = new LongAdder();
    final Requests requests;
    /** Resolved when pipelining is first enabled. */
    volatile PipelineHooks hooks;

    private final ClassLoader loader;
    private volatile boolean enabled;
    /** Names and Uuids: Produce identifies topics by ID from version 13, in Kafka 4.1. */
    private volatile Set<Object> relayedTopics = Set.of();

    public ProducePipelining(ClassLoader loader, Requests requests) {
        this.requests = requests;
        this.loader = loader;
    }

    /** Applies to subsequent requests. If a hook is missing, logs an error and stays disabled. */
    public synchronized void setEnabled(boolean enable) {
        if (enable == enabled) {
            return;
        }
        try {
            if (hooks == null) {
                hooks = new PipelineHooks(loader);
            }
            PipelineEvents.prepare();
            enabled = enable;
            activateIfNeeded();
            LOG.info("Produce pipelining is {}", enabled ? "enabled" : "disabled");
        } catch (HookMismatchException | LinkageError e) {
            LOG.error("Produce pipelining is not supported on Kafka {}", KafkaVersion.get(), e);
        }
    }

    /**
     * Replaces the relayed topics that this broker leads. The hooks are inactive until there is one.
     *
     * @param names the name of each topic, by id
     */
    public synchronized void setTopics(Map<Uuid, String> names) {
        Set<Object> topics = new HashSet<>(names.keySet());
        topics.addAll(names.values());
        relayedTopics = topics;
        activateIfNeeded();
    }

    private void activateIfNeeded() {
        if (enabled && !relayedTopics.isEmpty()) {
            PipelineEvents.activate(this);
        }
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
            if (relayedTopics.contains(key(topic))) {
                return Kind.RELAYED_PRODUCE;
            }
        }
        return Kind.DIRECT_PRODUCE;
    }

    /** Returns the topic's name or Uuid, whichever the request has. */
    private Object key(TopicProduceData topic) throws Throwable {
        if (topic.name().isEmpty() && hooks.topicId != null) {
            return (Object) hooks.topicId.invokeExact((Object) topic);
        }
        return topic.name();
    }

    void appended(Object request) throws Throwable {
        RequestContext context = requests.context(request);
        ProcessorPipeline processor = appending.remove(context);
        if (processor != null) {
            processor.appended(context);
        }
    }
}
