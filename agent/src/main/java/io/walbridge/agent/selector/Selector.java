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

import java.time.Duration;
import java.util.concurrent.atomic.LongAdder;
import java.util.function.LongSupplier;

/**
 * The replica selector (ADR 7). As a leader, this broker redirects consumers to their own zone. As a follower, it keeps them up to
 * date, or sends them back. This class passes each of Kafka's events to the responsible part; the package comment lists those parts.
 *
 * <p>For a Fetch request, Kafka calls {@link #startRead}, then {@link #select} and {@link #afterRead} for each partition, then
 * {@link #endRead}, and finally {@link #beforeResponse}. Thread-safe.
 */
public final class Selector implements AutoCloseable {
    /** Limits {@link #drain}. It covers the longest default of the libraries' fetch waits, which is 5 s in franz-go. */
    private static final Duration DRAIN_TIMEOUT = Duration.ofSeconds(6);
    private static final Duration DRAIN_POLL = Duration.ofMillis(50);

    private final SelectorHooks hooks;
    private final Requests requests;
    private final Zones zones;
    private final SelectorConfig config;
    private final Consumers consumers;
    private final LongSupplier nanoClock;
    private final Replicas replicas;
    private final FollowedPartitions followedPartitions;
    private final Redirector redirector;
    private final SendBack sendBack;
    private final FreshWatermark freshWatermark;
    private final Announcements announcements = new Announcements();
    private final ConsumerLog log = new ConsumerLog();
    /** Counts the replica fetches that only got the high watermark. See {@link ShortPoll}. */
    private final LongAdder extraFetches = new LongAdder();
    /** The value scala.None, with which {@link #select} makes this broker serve the consumer itself. */
    private final Object noReplica;

    /** Set while this thread reads for a consumer's new request. It is not set when a delayed fetch is read again, on any thread. */
    private final ThreadLocal<ConsumerRead> currentRead = new ThreadLocal<>();
    /** Set on the threads of replica fetchers. */
    private final ThreadLocal<FetcherMonitor> monitors = new ThreadLocal<>();

    /** One pass over the partitions of a consumer's request. */
    private final class ConsumerRead {
        final ConsumerFetch consumer;

        ConsumerRead(ConsumerFetch consumer) {
            this.consumer = consumer;
        }

        /** Returns why the selector does not apply to a partition of this consumer, or null if it does. */
        SelectorReason exclusion(Object partition) throws Throwable {
            if (!zones.isSelectorEnabled()) {
                return SelectorReason.SELECTOR_REASON_DISABLED;
            }
            if (!consumer.client().isSelected() || !config.selectsTopic(replicas.name(partition).topic())) {
                return SelectorReason.SELECTOR_REASON_EXCLUDED;
            }
            // Replicas compact independently. A consumer that changed its replica during a replay could read a value on the first
            // replica, and miss its tombstone on the second.
            return replicas.isCompacted(partition) ? SelectorReason.SELECTOR_REASON_COMPACTED : null;
        }
    }

    /** Activates the hooks. */
    public Selector(PartitionHooks broker, Object replicaManager, Zones zones, SelectorConfig config, Consumers consumers,
            LongSupplier nanoClock) throws HookMismatchException {
        this.zones = zones;
        this.config = config;
        this.consumers = consumers;
        this.nanoClock = nanoClock;
        ClassLoader kafkaLoader = replicaManager.getClass().getClassLoader();
        hooks = new SelectorHooks(kafkaLoader);
        requests = new Requests(kafkaLoader);
        replicas = new Replicas(broker, hooks, replicaManager, zones);
        followedPartitions = new FollowedPartitions(replicas, now());
        redirector = new Redirector(replicas, announcements, log, now());
        sendBack = new SendBack(replicas, followedPartitions, log, now());
        freshWatermark = new FreshWatermark(hooks, replicas);
        noReplica = HookCallException.call(() -> (Object) hooks.optionOf.invokeExact((Object) null));
        SelectorEvents.selector = this;
    }

    private long now() {
        return nanoClock.getAsLong();
    }

    /** Whether consumers can have been redirected by this selector. Once true, it stays true. */
    boolean isActive() {
        return zones.wasSelectorEnabled();
    }

    /**
     * Remembers whose request this thread is about to read, because Kafka does not pass that on to {@link #select}. Kafka reads for a
     * follower only after it has authorized the request.
     */
    void startRead(boolean isFromPurgatory) throws Throwable {
        currentRead.set(null);
        Object request = isFromPurgatory ? null : requests.current();
        if (request == null || !(requests.body(request) instanceof FetchRequest fetch)) {
            return; // That includes ShareFetch, which only leaders serve.
        }
        if (fetch.isFromFollower()) {
            announcements.onFollowerFetch(fetch);
            return;
        }
        ConsumerFetch consumer = consumers.describe(requests.context(request), fetch);
        if (consumer != null) {
            currentRead.set(new ConsumerRead(consumer));
        }
    }

    void endRead() {
        currentRead.set(null);
    }

    /**
     * Chooses the replica from which a consumer should read a partition.
     *
     * @return a scala.Option with the preferred read replica, or an empty one to serve the consumer here; null leaves the choice to
     *     Kafka's own selector
     */
    Object select(Object partition, long offset) throws Throwable {
        if (!zones.wasSelectorEnabled()) {
            return null;
        }
        ConsumerRead read = currentRead.get();
        if (read == null) {
            // This is not a consumer's new request. While this selector is enabled, Kafka's selector must not redirect it either.
            return zones.isSelectorEnabled() ? noReplica : null;
        }
        SelectorReason exclusion = read.exclusion(partition);
        if (replicas.isLeader(partition)) {
            return selectAsLeader(read.consumer, partition, offset, exclusion);
        }
        return selectAsFollower(read.consumer, partition, offset, exclusion);
    }

    private Object selectAsLeader(ConsumerFetch consumer, Object partition, long offset, SelectorReason exclusion) throws Throwable {
        boolean isInOtherZone = consumer.zone() != null && !consumer.zone().equals(replicas.zone());
        if (exclusion == SelectorReason.SELECTOR_REASON_COMPACTED && isInOtherZone) {
            // The operator has chosen the other exclusions, but may not expect this one.
            log.record(consumer, replicas.name(partition).topic(), exclusion, now());
        }
        if (exclusion != null) {
            return null;
        }
        return isInOtherZone ? toOption(redirector.redirect(consumer, partition, offset, now())) : noReplica;
    }

    /** An excluded consumer is sent back, because it may have been redirected before the settings changed. */
    private Object selectAsFollower(ConsumerFetch consumer, Object partition, long offset, SelectorReason exclusion) throws Throwable {
        // Kafka's own selector would redirect such a consumer again.
        boolean isLeftToKafka = exclusion != null && replicas.mayKafkaRedirect(consumer);
        if (isLeftToKafka || !consumer.canBeSentBack()) {
            return null;
        }
        return toOption(sendBack.check(consumer, partition, offset, exclusion, now()));
    }

    /** Converts a broker id or {@link Replicas#NONE} to a scala.Option. */
    private Object toOption(int replica) throws Throwable {
        if (replica == Replicas.NONE) {
            return noReplica;
        }
        return (Object) hooks.optionOf.invokeExact((Object) replica);
    }

    /**
     * Handles the first read of a partition for a fetch. For a consumer, it records that this follower has a consumer. For a follower,
     * it updates the high watermark in the result.
     *
     * @return the LogReadInfo that Kafka continues with
     */
    Object afterRead(Object partition, Object params, FetchRequest.PartitionData data, Object readInfo) throws Throwable {
        ConsumerRead read = currentRead.get();
        if (read != null) {
            if (!replicas.isLeader(partition)) {
                followedPartitions.onConsumerFetch(read.consumer, partition, now());
            }
            return readInfo;
        }
        if (zones.isSelectorEnabled() && config.isWatermarkEnabled()) {
            return freshWatermark.refresh(partition, params, data, readInfo);
        }
        return readInfo;
    }

    /** Replaces some errors in a response to a consumer. See {@link SendBack#replaceErrors}. */
    void beforeResponse(Object request, FetchResponseData response) throws Throwable {
        if (!zones.wasSelectorEnabled() || followedPartitions.isEmpty(now()) || !SendBack.hasReplaceableError(response)) {
            return;
        }
        if (requests.body(request) instanceof FetchRequest fetch) {
            ConsumerFetch consumer = consumers.describe(requests.context(request), fetch);
            if (consumer != null && consumer.canBeSentBack()) {
                sendBack.replaceErrors(consumer, response, now());
            }
        }
    }

    /** @param fetcher Kafka's ReplicaFetcherThread, which must be the calling thread */
    void betweenFetches(Object fetcher) throws Throwable {
        if (monitors.get() == null) {
            monitors.set(new FetcherMonitor(fetcher, hooks, replicas, followedPartitions, config, extraFetches, nanoClock));
        }
        monitors.get().betweenFetches();
    }

    /** Changes a Fetch request that this thread has built, if the thread is a replica fetcher. */
    void beforeFetch(FetchRequest request) {
        FetcherMonitor monitor = monitors.get();
        if (monitor != null && zones.isSelectorEnabled()) {
            monitor.beforeFetch(request.data());
            Announcements.addTo(request);
        }
    }

    /** Observes a Fetch response that this thread has received, if the thread is a replica fetcher. */
    void afterFetch(FetchResponseData response) throws Throwable {
        FetcherMonitor monitor = monitors.get();
        if (monitor != null) {
            monitor.afterFetch(response);
        }
    }

    /**
     * Waits until the consumers have left this broker. The controlled shutdown has removed the broker from every ISR, so the broker
     * sends each consumer back at its next fetch, and no leader redirects a consumer here again.
     */
    void drain() {
        long deadline = now() + DRAIN_TIMEOUT.toNanos();
        try {
            while (servesConsumersAsFollower() && now() - deadline < 0) {
                Thread.sleep(DRAIN_POLL.toMillis());
            }
        } catch (InterruptedException e) {
            Thread.currentThread().interrupt();
        }
    }

    private boolean servesConsumersAsFollower() {
        return zones.wasSelectorEnabled() && followedPartitions.hasConsumers(now());
    }

    /** Returns the selector's part of {@code walbridge status --cluster}. */
    public SelectorStatus status() {
        return SelectorStatus.newBuilder()
                .addAllEvents(log.recent(now()))
                .setExtraFetches(extraFetches.sum())
                .build();
    }

    @Override
    public void close() {
        SelectorEvents.selector = null;
    }
}
