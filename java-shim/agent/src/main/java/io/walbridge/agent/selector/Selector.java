// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.selector;

import io.walbridge.agent.broker.PartitionHooks;
import io.walbridge.agent.broker.Requests;
import io.walbridge.agent.hook.HookCallException;
import io.walbridge.agent.hook.HookMismatchException;
import io.walbridge.agent.zones.Zones;
import io.walbridge.proto.v1.SelectorReason;
import io.walbridge.proto.v1.SelectorStatus;
import org.apache.kafka.common.message.FetchResponseData;
import org.apache.kafka.common.requests.FetchRequest;
import org.apache.kafka.common.requests.RequestContext;

import java.time.Duration;
import java.util.concurrent.atomic.LongAdder;

/**
 * The replica selector (ADR 36). As a leader, this broker redirects consumers to their own zone. As a follower, it keeps
 * them up to date, or sends them back. It has no thread of its own. Thread-safe.
 */
public final class Selector implements AutoCloseable {
    /** This covers the longest default of the libraries' fetch waits, which is 5 s in franz-go. */
    private static final Duration DRAIN_TIMEOUT = Duration.ofSeconds(6);
    private static final Duration DRAIN_POLL = Duration.ofMillis(50);

    private final SelectorHooks hooks;
    private final Requests requests;
    private final Zones zones;
    private final SelectorConfig config;
    private final Replicas replicas;
    private final FollowedPartitions followed;
    private final Redirector redirector;
    private final SendBack sendBack;
    private final FreshWatermark freshWatermark;
    private final ConsumerLog log = new ConsumerLog();
    private final LongAdder extraFetches = new LongAdder();
    /** scala.None. */
    private final Object noReplica;

    /** Set while this thread reads for a consumer's new request. A delayed fetch is read again on any thread. */
    private final ThreadLocal<ConsumerRead> reads = new ThreadLocal<>();
    /** Set on the threads of replica fetchers. */
    private final ThreadLocal<FetcherMonitor> monitors = new ThreadLocal<>();

    /** One pass over the partitions of a consumer's request. */
    private final class ConsumerRead {
        final ConsumerFetch consumer;
        final boolean isClientSelected;
        // A request lists the partitions of a topic together, so this evaluates the patterns about once for each topic.
        String topic;
        boolean isTopicSelected;

        ConsumerRead(ConsumerFetch consumer) {
            this.consumer = consumer;
            isClientSelected = config.selectsClient(consumer.clientId());
        }

        /** Returns why the selector does not apply to a topic of this consumer, or null. */
        SelectorReason exclusion(String name) {
            if (!zones.isSelectorEnabled()) {
                return SelectorReason.SELECTOR_REASON_DISABLED;
            }
            if (!name.equals(topic)) {
                topic = name;
                isTopicSelected = config.selectsTopic(name);
            }
            return isClientSelected && isTopicSelected ? null : SelectorReason.SELECTOR_REASON_EXCLUDED;
        }
    }

    /** Activates the hooks. */
    public Selector(PartitionHooks broker, Object replicaManager, Zones zones, SelectorConfig config) throws HookMismatchException {
        this.zones = zones;
        this.config = config;
        hooks = new SelectorHooks(replicaManager.getClass().getClassLoader());
        requests = new Requests(replicaManager.getClass().getClassLoader());
        replicas = new Replicas(broker, hooks, replicaManager, zones);
        followed = new FollowedPartitions(replicas);
        redirector = new Redirector(replicas, log);
        sendBack = new SendBack(replicas, followed, log);
        freshWatermark = new FreshWatermark(hooks, replicas);
        noReplica = HookCallException.call(() -> (Object) hooks.optionOf.invokeExact((Object) null));
        SelectorEvents.selector = this;
    }

    /** Whether a consumer's Fetch version and library allow a redirect. */
    public static boolean isRedirectable(RequestContext context, FetchRequest request, Zones zones) {
        ConsumerFetch consumer = ConsumerFetch.of(context, request, zones);
        return consumer != null && consumer.isRedirectable();
    }

    /** Whether consumers can have been redirected, by this selector or by Kafka's. Once true, it stays true. */
    boolean isActive() {
        return zones.wasSelectorEnabled() || replicas.hasKafkaSelector;
    }

    void startRead(boolean isFromPurgatory) throws Throwable {
        ConsumerFetch consumer = isFromPurgatory ? null : consumerOf(requests.current());
        reads.set(consumer == null ? null : new ConsumerRead(consumer));
    }

    void endRead() {
        reads.set(null);
    }

    /** Returns null for any other request, including those of share groups, which read only from leaders. */
    private ConsumerFetch consumerOf(Object request) throws Throwable {
        if (request != null && requests.body(request) instanceof FetchRequest fetch) {
            return ConsumerFetch.of(requests.context(request), fetch, zones);
        }
        return null;
    }

    /** See {@link SelectorEvents#selecting}. */
    Object select(Object partition, long offset) throws Throwable {
        if (!zones.wasSelectorEnabled()) {
            return null;
        }
        ConsumerRead read = reads.get();
        if (read == null) {
            return zones.isSelectorEnabled() ? noReplica : null;
        }
        ConsumerFetch consumer = read.consumer;
        SelectorReason exclusion = read.exclusion(replicas.name(partition).topic());
        if (replicas.isLeader(partition)) {
            return exclusion == null ? toOption(redirector.redirect(consumer, partition, offset)) : null;
        }
        boolean isLeftToKafka = exclusion != null && replicas.hasKafkaSelector && consumer.hasRack();
        if (isLeftToKafka || !consumer.isRedirectable()) {
            return null;
        }
        return toOption(sendBack.check(consumer, partition, offset, exclusion));
    }

    private Object toOption(int replica) throws Throwable {
        return replica == Replicas.NONE ? noReplica : (Object) hooks.optionOf.invokeExact((Object) replica);
    }

    /** See {@link SelectorEvents#partitionRead}. */
    Object afterRead(Object partition, Object params, FetchRequest.PartitionData data, Object info) throws Throwable {
        ConsumerRead read = reads.get();
        if (read == null) {
            boolean mayRedirect = zones.isSelectorEnabled() || replicas.hasKafkaSelector;
            return mayRedirect && config.isWatermarkEnabled() ? freshWatermark.refresh(partition, params, data, info) : info;
        }
        if (!replicas.isLeader(partition)) {
            followed.onConsumerFetch(read.consumer, partition);
        }
        return info;
    }

    void beforeResponse(Object request, FetchResponseData response) throws Throwable {
        if (!zones.wasSelectorEnabled() || followed.isEmpty(System.nanoTime())) {
            return;
        }
        ConsumerFetch consumer = consumerOf(request);
        if (consumer != null && consumer.isRedirectable()) {
            sendBack.replaceErrors(consumer, response);
        }
    }

    /** Returns the monitor of this thread, which must be a replica fetcher. */
    FetcherMonitor startFetcherMonitor() throws Throwable {
        if (monitors.get() == null) {
            monitors.set(new FetcherMonitor(hooks, replicas, followed, config, extraFetches));
        }
        return monitors.get();
    }

    /** Returns null unless this thread is a replica fetcher. */
    FetcherMonitor fetcherMonitor() {
        return monitors.get();
    }

    /**
     * Waits until the consumers have left. The controlled shutdown has removed this broker from every ISR, so it sends each
     * consumer back at its next fetch, and no leader redirects it again.
     */
    void drain() {
        long deadline = System.nanoTime() + DRAIN_TIMEOUT.toNanos();
        try {
            while (zones.wasSelectorEnabled() && followed.hasConsumers(System.nanoTime()) && System.nanoTime() - deadline < 0) {
                Thread.sleep(DRAIN_POLL.toMillis());
            }
        } catch (InterruptedException e) {
            Thread.currentThread().interrupt();
        }
    }

    public SelectorStatus status() {
        return SelectorStatus.newBuilder().addAllEvents(log.recent(System.nanoTime())).setExtraFetches(extraFetches.sum()).build();
    }

    @Override
    public void close() {
        SelectorEvents.selector = null;
    }
}
