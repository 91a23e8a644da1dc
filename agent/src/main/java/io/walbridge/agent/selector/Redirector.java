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

    private final Replicas replicas;
    private final Announcements announcements;
    private final ConsumerLog log;
    private final ExpiringMap<ConsumerPartition, RedirectBackoff> backoffs;

    Redirector(Replicas replicas, Announcements announcements, ConsumerLog log, long now) {
        this.replicas = replicas;
        this.announcements = announcements;
        this.log = log;
        backoffs = new ExpiringMap<>(MAX_BACKOFFS, BACKOFF_RETENTION, now);
    }

    /**
     * Returns the id of the follower that a consumer should read a partition from, or {@link Replicas#NONE} to serve it here.
     *
     * @param consumer a consumer that is known to be in another zone than this broker
     */
    int redirect(ConsumerFetch consumer, Object partition, long offset, long now) throws Throwable {
        TopicPartition name = replicas.name(partition);
        RedirectBackoff backoff = backoffOf(consumer, name, now);
        boolean hasRecords = offset < replicas.readableEnd(partition, consumer.isReadCommitted());
        boolean mayRedirect = backoff.onFetch(offset, hasRecords, now);
        if (!mayRedirect) {
            return Replicas.NONE;
        }

        List<Follower> zoneFollowers = replicas.followers(partition, consumer.zone(), consumer.listener());
        if (zoneFollowers.isEmpty()) {
            log.record(consumer, name.topic(), SelectorReason.SELECTOR_REASON_NO_REPLICA_IN_ZONE, now);
        }
        Optional<Follower> follower = choose(zoneFollowers, offset, backoff, now);
        if (follower.isEmpty()) {
            backoff.postpone(now);
            return Replicas.NONE;
        }
        // The risks are checked last, so that the status names a risk only if it has prevented a redirect.
        SelectorReason risk = findRisk(consumer, follower.get());
        if (risk != null) {
            log.record(consumer, name.topic(), risk, now);
            backoff.postpone(now);
            return Replicas.NONE;
        }
        if (backoff.ignoresRedirects()) {
            log.record(consumer, name.topic(), SelectorReason.SELECTOR_REASON_IGNORES_REDIRECTS, now);
        }
        backoff.onRedirect(offset, now);
        return follower.get().id();
    }

    /** Returns why a consumer could get stuck on a follower, or null if it could not. A consumer with a rack has accepted that risk. */
    private SelectorReason findRisk(ConsumerFetch consumer, Follower follower) {
        if (!consumer.isRedirectable()) {
            return SelectorReason.SELECTOR_REASON_UNKNOWN_LIBRARY;
        }
        if (!consumer.hasRack() && !announcements.runsSelector(follower)) {
            return SelectorReason.SELECTOR_REASON_FOLLOWER_WITHOUT_SELECTOR;
        }
        return null;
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
     * Returns the best of a zone's followers that is healthy and has an offset. If none of the followers is healthy, it records that
     * in the backoff, and chooses none until they have recovered.
     */
    private Optional<Follower> choose(List<Follower> zoneFollowers, long offset, RedirectBackoff backoff, long now) {
        List<Follower> healthy = zoneFollowers.stream().filter(follower -> follower.isHealthy(replicas.longPoll)).toList();
        if (healthy.isEmpty() && !zoneFollowers.isEmpty()) {
            backoff.onUnhealthyFollowers(now);
        }
        if (!backoff.hasFollowerRecovered(now)) {
            return Optional.empty();
        }
        // The best follower runs the selector, and is the most advanced. The broker id only breaks ties.
        Comparator<Follower> preference = Comparator.comparing(announcements::runsSelector)
                .thenComparingLong(Follower::logEndOffset)
                .thenComparingInt(Follower::id);
        return healthy.stream().filter(follower -> follower.hasOffset(offset)).max(preference);
    }
}
