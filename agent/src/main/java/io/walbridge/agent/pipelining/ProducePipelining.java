// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.pipelining;

import io.walbridge.agent.broker.BrokerMetadata;
import io.walbridge.agent.broker.DynamicSettings;
import io.walbridge.agent.broker.ListSyntax;
import io.walbridge.agent.broker.Requests;
import io.walbridge.agent.hook.HookMismatchException;
import io.walbridge.agent.pipelining.PipelinedConnection.Kind;
import org.apache.kafka.common.Uuid;
import org.apache.kafka.common.config.ConfigDef;
import org.apache.kafka.common.config.ConfigException;
import org.apache.kafka.common.message.ProduceRequestData.TopicProduceData;
import org.apache.kafka.common.requests.AbstractRequest;
import org.apache.kafka.common.requests.ProduceRequest;
import org.apache.kafka.common.requests.RequestContext;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

import java.util.Map;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.atomic.LongAdder;
import java.util.function.Predicate;

/**
 * Switches produce pipelining on and off, decides which requests qualify for it, and holds the state that all network threads share.
 * The package comment explains pipelining. Thread-safe.
 */
public final class ProducePipelining extends DynamicSettings implements PipeliningMXBean {
    public static final String ENABLE = "walbridge.produce.pipelining.enable";
    public static final ConfigDef DEFINITION = new ConfigDef().define(ENABLE, ConfigDef.Type.BOOLEAN, true, ConfigDef.Importance.MEDIUM,
            "Whether the broker reads a connection's next request while an `acks=all` request to a relayed or a synchronous topic "
                    + "waits for its response.");

    /** The value that stands for acks=all in a Produce request. */
    private static final short ACKS_ALL = -1;

    /** Kafka's limit for the name of a topic. */
    private static final int MAX_TOPIC_LENGTH = 249;

    private static final Logger LOG = LoggerFactory.getLogger(ProducePipelining.class);

    /** The pipelined requests that a handler has yet to append, each with the pipeline of its network thread. */
    final Map<RequestContext, ProcessorPipeline> awaitingAppend = new ConcurrentHashMap<>();
    final LongAdder pipelinedRequests = new LongAdder();
    final Requests requests;
    final PipelineHooks hooks;

    private final BrokerMetadata metadata;
    private final SyncSelection sync;
    private volatile boolean isEnabled;
    private volatile boolean hasSyncTopics;
    private volatile Set<String> relayedTopics = Set.of();

    /**
     * The topics with the synchronous backup.
     *
     * @param property the broker property that lists them
     * @param selects tests a topic's name, on a network thread
     */
    public record SyncSelection(String property, Predicate<String> selects) {}

    /** Pipelining is disabled until it is configured. */
    public ProducePipelining(ClassLoader loader, BrokerMetadata metadata, SyncSelection sync) throws HookMismatchException {
        super(Set.of(ENABLE, sync.property()));
        this.metadata = metadata;
        this.sync = sync;
        requests = new Requests(loader);
        hooks = new PipelineHooks(loader);
        PipelineEvents.prepare();
    }

    /** A change applies to subsequent requests. */
    @Override
    protected void apply(Map<String, ?> properties) {
        hasSyncTopics = !ListSyntax.parse(properties.get(sync.property())).isEmpty();
        try {
            setEnabled(isEnabled(properties));
        } catch (ConfigException e) {
            LOG.error("Ignoring invalid pipelining configuration: {}", e.getMessage());
        }
        activateIfNeeded();
    }

    private void setEnabled(boolean enable) {
        if (enable != isEnabled) {
            isEnabled = enable;
            LOG.info("Produce pipelining is {}", enable ? "enabled" : "disabled");
        }
    }

    /** Replaces the names of the relayed topics that this broker leads. */
    public synchronized void setRelayedTopics(Set<String> names) {
        relayedTopics = names;
        activateIfNeeded();
    }

    /** Kafka handles all requests alone until a topic is relayed or synchronous. */
    private void activateIfNeeded() {
        if (isEnabled && (hasSyncTopics || !relayedTopics.isEmpty())) {
            PipelineEvents.activate(this);
        }
    }

    @Override
    public long getPipelinedRequests() {
        return pipelinedRequests.sum();
    }

    boolean isEnabled() {
        return isEnabled;
    }

    /**
     * Returns the value of {@link #ENABLE} in a broker's properties, or its default.
     *
     * @throws ConfigException if the value is invalid
     */
    private static boolean isEnabled(Map<String, ?> properties) {
        Object value = properties.get(ENABLE);
        return (Boolean) DEFINITION.parse(value == null ? Map.of() : Map.of(ENABLE, value)).get(ENABLE);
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
        // Kafka may be unable to serialize a response with such a name.
        if (produce.data().topicData().stream().anyMatch(topic -> topic.name().length() > MAX_TOPIC_LENGTH)) {
            return Kind.OTHER;
        }
        for (TopicProduceData topic : produce.data().topicData()) {
            String name = nameOf(topic);
            if (relayedTopics.contains(name) || isSynchronous(name)) {
                return Kind.SLOW_PRODUCE;
            }
        }
        return Kind.FAST_PRODUCE;
    }

    /** Produce has ids instead of names from version 13, in Kafka 4.1. */
    private String nameOf(TopicProduceData topic) throws Throwable {
        if (topic.name().isEmpty() && hooks.topicId != null) {
            return metadata.topicName((Uuid) (Object) hooks.topicId.invokeExact((Object) topic));
        }
        return topic.name();
    }

    /** The request is not authorized yet, and can have any text as a name. The selection would match and remember each of them. */
    private boolean isSynchronous(String name) throws Throwable {
        return hasSyncTopics && metadata.hasTopic(name) && sync.selects().test(name);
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
