// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.kafka;

import io.walbridge.agent.kafka.PipelinedConnection.Kind;
import io.walbridge.proto.v1.RelayedTopic;
import io.walbridge.proto.v1.Routes;
import io.walbridge.proto.v1.TopicTraffic;
import io.walbridge.proto.v1.TrafficReport;
import io.walbridge.shim.ProtoMapping;
import org.apache.kafka.common.message.ProduceRequestData.TopicProduceData;
import org.apache.kafka.common.requests.AbstractRequest;
import org.apache.kafka.common.requests.ProduceRequest;
import org.apache.kafka.common.requests.RequestContext;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.atomic.AtomicBoolean;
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
    /** One for each network thread. */
    final List<ProducerMeter> meters = new CopyOnWriteArrayList<>();
    /** Resolved when pipelining is first enabled. */
    volatile KafkaHooks.ForPipelining hooks;

    private final ClassLoader loader;
    private final AtomicBoolean measurementFailed = new AtomicBoolean();
    private volatile boolean enabled;
    private volatile boolean measuring;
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
            enabled = enable && PipelineEvents.prepare();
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
     * Adds the acks=all producers' traffic since the previous call to a report that already has its topics. Does
     * nothing while pipelining is disabled. The first call activates the hooks, so they never run on a broker without
     * relayed followers. For one thread.
     */
    public void sampleProducers(TrafficReport.Builder report) {
        if (!enabled || !PipelineEvents.activate(this) || measurementFailed.get()) {
            stopMeasuring();
            return;
        }
        if (!measuring) {
            meters.forEach(ProducerMeter::clear);
            measuring = true;
        }
        Map<Object, Integer> indexes = new HashMap<>();
        for (int i = 0; i < report.getTopicsCount(); i++) {
            TopicTraffic topic = report.getTopics(i);
            indexes.put(topic.getName(), i);
            indexes.put(ProtoMapping.uuid(topic.getTopicId()), i);
        }
        meters.forEach(meter -> meter.sample(report, indexes));
        report.setPipelining(true);
    }

    /** Stops measuring until the next {@link #sampleProducers}. */
    public void stopMeasuring() {
        measuring = false;
        meters.forEach(ProducerMeter::clear);
    }

    boolean isMeasuring() {
        return measuring;
    }

    /** Stops measuring until the broker restarts, which makes automatically routed acks=all topics direct. */
    void measurementFailed(Throwable cause) {
        measuring = false;
        if (!measurementFailed.getAndSet(true)) {
            LOG.error("Cannot measure producers; acks=all topics are not relayed automatically", cause);
        }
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
    Object key(TopicProduceData topic) throws Throwable {
        if (topic.name().isEmpty() && hooks.topicId != null) {
            return (Object) hooks.topicId.invokeExact((Object) topic);
        }
        return topic.name();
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
