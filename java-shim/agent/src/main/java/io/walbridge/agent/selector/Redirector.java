// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.selector;

import io.walbridge.proto.v1.SelectorReason;
import org.apache.kafka.common.TopicPartition;

import java.time.Duration;
import java.util.Comparator;
import java.util.List;
import java.util.Optional;

/** The leader's side of the selector. It redirects consumers to a healthy follower in their own zone. Thread-safe. */
final class Redirector {
    private static final int MAX_BACKOFFS = 100_000;
    /** A backoff is forgotten when its consumer has not fetched from this leader for this long. */
    private static final Duration BACKOFF_RETENTION = Duration.ofMinutes(2);
    /** Orders followers from the worst choice to the best. The broker id only breaks ties. */
    private static final Comparator<Follower> PREFERENCE =
            Comparator.comparingLong(Follower::logEndOffset).thenComparingInt(Follower::id);

    private final Replicas replicas;
    private final ConsumerLog log;
    private final ExpiringMap<ConsumerPartition, RedirectBackoff> backoffs =
            new ExpiringMap<>(MAX_BACKOFFS, BACKOFF_RETENTION, System.nanoTime());

    Redirector(Replicas replicas, ConsumerLog log) {
        this.replicas = replicas;
        this.log = log;
    }

    /** Returns the id of the follower that a consumer should read a partition from, or {@link Replicas#NONE} to serve it here. */
    int redirect(ConsumerFetch consumer, Object partition, long offset) throws Throwable {
        if (consumer.zone() == null || consumer.zone().equals(replicas.zone())) {
            return Replicas.NONE;
        }
        long now = System.nanoTime();
        TopicPartition name = replicas.name(partition);
        RedirectBackoff backoff = backoffOf(consumer, name, now);
        boolean hasRecords = offset < replicas.readableEnd(partition, consumer.isReadCommitted());
        boolean mayRedirect = backoff.onFetch(offset, hasRecords, now);
        if (!mayRedirect) {
            return Replicas.NONE;
        }

        List<Follower> zoneFollowers = replicas.followers(partition, consumer.zone(), consumer.listener());
        int follower = choose(zoneFollowers, offset, replicas.longPoll, backoff, now);
        if (follower == Replicas.NONE) {
            backoff.postpone(now);
            return Replicas.NONE;
        }
        // The library is checked last, so that the status lists only the consumers that would otherwise have been redirected.
        if (!consumer.isRedirectable()) {
            log.record(consumer, name.topic(), SelectorReason.SELECTOR_REASON_UNKNOWN_LIBRARY, now);
            backoff.postpone(now);
            return Replicas.NONE;
        }
        if (backoff.ignoresRedirects()) {
            log.record(consumer, name.topic(), SelectorReason.SELECTOR_REASON_IGNORES_REDIRECTS, now);
        }
        backoff.onRedirect(offset, now);
        return follower;
    }

    private RedirectBackoff backoffOf(ConsumerFetch consumer, TopicPartition name, long now) {
        ConsumerPartition key = new ConsumerPartition(consumer.connection(), name);
        RedirectBackoff backoff = backoffs.getOrCreate(key, now, () -> new RedirectBackoff(consumer.hasRack(), now));
        if (backoff != null) {
            return backoff;
        }
        // The map is full. With a new backoff for each fetch, only consumers with a rack are redirected, as by Kafka's own selector.
        return new RedirectBackoff(consumer.hasRack(), now);
    }

    /**
     * Returns the id of the most advanced of a zone's followers that is healthy and has an offset, or {@link Replicas#NONE}. If none of
     * the followers is healthy, it records that in the backoff, and chooses none until they have recovered.
     */
    static int choose(List<Follower> zoneFollowers, long offset, Duration longPoll, RedirectBackoff backoff, long now) {
        List<Follower> healthy = zoneFollowers.stream().filter(follower -> follower.isHealthy(longPoll)).toList();
        if (healthy.isEmpty() && !zoneFollowers.isEmpty()) {
            backoff.onUnhealthyFollowers(now);
        }
        if (!backoff.hasFollowerRecovered(now)) {
            return Replicas.NONE;
        }
        Optional<Follower> best = healthy.stream().filter(follower -> follower.hasOffset(offset)).max(PREFERENCE);
        return best.map(Follower::id).orElse(Replicas.NONE);
    }
}
