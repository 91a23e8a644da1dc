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
 * Switches produce pipelining on and off, decides which requests qualify for it, and holds the state that all network threads share.
 * The package comment explains pipelining. Thread-safe.
 */
public final class ProducePipelining {
    /** The value that stands for acks=all in a Produce request. */
    private static final short ACKS_ALL = -1;

    private static final Logger LOG = LoggerFactory.getLogger(ProducePipelining.class);

    /** The pipelined requests that a handler has yet to append, each with the pipeline of its network thread. */
    final Map<RequestContext, ProcessorPipeline> awaitingAppend = new ConcurrentHashMap<>();
    final LongAdder pipelinedRequests = new LongAdder();
    final Requests requests;
    /** Null until pipelining is first enabled. */
    volatile PipelineHooks hooks;

    private final ClassLoader loader;
    private volatile boolean isEnabled;
    /** Has both the name and the Uuid of each relayed topic, because Produce uses ids from version 13, in Kafka 4.1. */
    private volatile Set<Object> relayedTopics = Set.of();

    public ProducePipelining(ClassLoader loader, Requests requests) {
        this.requests = requests;
        this.loader = loader;
    }

    /** Applies to subsequent requests. If a hook is missing, logs an error and stays disabled. */
    public synchronized void setEnabled(boolean enable) {
        if (enable == isEnabled) {
            return;
        }
        try {
            if (hooks == null) {
                hooks = new PipelineHooks(loader);
            }
            PipelineEvents.prepare();
            isEnabled = enable;
            activateIfNeeded();
            LOG.info("Produce pipelining is {}", isEnabled ? "enabled" : "disabled");
        } catch (HookMismatchException | LinkageError e) {
            LOG.error("Produce pipelining is not supported on Kafka {}", KafkaVersion.get(), e);
        }
    }

    /**
     * Replaces the relayed topics that this broker leads. The hooks are inactive until there is such a topic.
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
        if (isEnabled && !relayedTopics.isEmpty()) {
            PipelineEvents.activate(this);
        }
    }

    /** Returns how many requests were read while their connection had a pending request. */
    public long pipelinedRequests() {
        return pipelinedRequests.sum();
    }

    boolean isEnabled() {
        return isEnabled;
    }

    /** Returns the kind of a request. Every request is of the kind OTHER while pipelining is disabled. */
    Kind classify(AbstractRequest request) throws Throwable {
        if (!isEnabled || !(request instanceof ProduceRequest produce) || produce.acks() != ACKS_ALL) {
            return Kind.OTHER;
        }
        // A transactional append can run after the handler has returned, once the coordinator has verified the transaction. The
        // append of the next request could then overtake it.
        if (produce.transactionalId() != null) {
            return Kind.OTHER;
        }
        for (TopicProduceData topic : produce.data().topicData()) {
            if (relayedTopics.contains(nameOrId(topic))) {
                return Kind.RELAYED_PRODUCE;
            }
        }
        return Kind.DIRECT_PRODUCE;
    }

    /** Returns the topic's name or Uuid, whichever the request has. */
    private Object nameOrId(TopicProduceData topic) throws Throwable {
        if (topic.name().isEmpty() && hooks.topicId != null) {
            return (Object) hooks.topicId.invokeExact((Object) topic);
        }
        return topic.name();
    }

    /** Called on a request handler after it has appended or rejected any produce request. */
    void onAppended(Object request) throws Throwable {
        RequestContext context = requests.context(request);
        ProcessorPipeline processor = awaitingAppend.remove(context);
        if (processor != null) {
            processor.onAppended(context);
        }
    }
}
