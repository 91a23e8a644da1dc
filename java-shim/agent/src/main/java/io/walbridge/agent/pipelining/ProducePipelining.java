// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.pipelining;

import io.walbridge.agent.broker.Requests;
import io.walbridge.agent.hook.HookMismatchException;
import io.walbridge.agent.hook.KafkaVersion;
import io.walbridge.agent.pipelining.PipelinedConnection.Kind;
import io.walbridge.proto.v1.Producer;
import io.walbridge.proto.v1.RelayedTopic;
import io.walbridge.proto.v1.Routes;
import io.walbridge.shim.ProtoMapping;
import org.apache.kafka.common.message.ProduceRequestData.TopicProduceData;
import org.apache.kafka.common.requests.AbstractRequest;
import org.apache.kafka.common.requests.ProduceRequest;
import org.apache.kafka.common.requests.RequestContext;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

import java.time.Duration;
import java.util.HashSet;
import java.util.List;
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
    final ProducerMeter meter = new ProducerMeter(System::nanoTime);
    /** Resolved when pipelining is first enabled. */
    volatile PipelineHooks hooks;

    private final ClassLoader loader;
    private volatile boolean enabled;
    private volatile boolean measuring;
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

    /**
     * Updates the verdicts on the acks=all producers, and returns the busiest ones without headroom. While pipelining is
     * disabled, none has headroom and none is returned. The first call activates the hooks, so they never run on a
     * broker without relayed followers. For one thread.
     */
    public List<Producer> sampleProducers(Duration relayLatency) {
        if (!enabled) {
            stopMeasuring();
        } else if (measuring) {
            return meter.sample(relayLatency);
        } else {
            PipelineEvents.activate(this);
            meter.clear();
            measuring = true;
        }
        return List.of();
    }

    /** Stops measuring until the next {@link #sampleProducers}. */
    public void stopMeasuring() {
        measuring = false;
        meter.clear();
    }

    boolean isMeasuring() {
        return measuring;
    }

    /**
     * Counts a batch that this thread has appended with acks=all, and returns whether its producer has headroom. A
     * transaction marker has no measured producer.
     */
    public boolean measureAppend(ProducerMeter.Topic topic, int partition, int bytes) throws Throwable {
        Object request = measuring ? requests.current() : null;
        if (request == null) {
            return false;
        }
        RequestContext context = requests.context(request);
        return meter.appended(context.connectionId, context.correlationId(), topic, partition, bytes);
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
