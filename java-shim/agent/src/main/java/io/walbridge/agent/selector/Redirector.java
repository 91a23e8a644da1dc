// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.selector;

import io.walbridge.proto.v1.SelectorReason;

import java.time.Duration;
import java.util.Comparator;
import java.util.List;

/** The leader's side of the selector: it redirects consumers to a healthy follower in their own zone. Thread-safe. */
final class Redirector {
    private static final int MAX_ASSIGNMENTS = 100_000;
    private static final Duration RETENTION = Duration.ofMinutes(2);

    private final Replicas replicas;
    private final ConsumerLog log;
    private final ExpiringMap<Assignment, RedirectBackoff> backoffs = new ExpiringMap<>(MAX_ASSIGNMENTS, RETENTION, System.nanoTime());

    Redirector(Replicas replicas, ConsumerLog log) {
        this.replicas = replicas;
        this.log = log;
    }

    /** Returns the follower that a consumer should read a partition from, or {@link Replicas#NONE}. */
    int redirect(ConsumerFetch consumer, Object partition, long offset) throws Throwable {
        if (consumer.zone() == null || consumer.zone().equals(replicas.zone())) {
            return Replicas.NONE;
        }
        long now = System.nanoTime();
        Assignment assignment = new Assignment(consumer.connection(), replicas.name(partition));
        RedirectBackoff backoff = backoffs.use(assignment, now, () -> new RedirectBackoff(consumer.hasRack(), now));
        if (backoff == null) {
            // Without a history, only consumers with a rack are redirected, as by Kafka's own selector.
            backoff = new RedirectBackoff(consumer.hasRack(), now);
        }
        boolean hasRecords = offset < replicas.readableEnd(partition, consumer.isReadCommitted());
        if (!backoff.onFetch(offset, hasRecords, now)) {
            return Replicas.NONE;
        }
        List<Follower> local = replicas.followers(partition, consumer.zone(), consumer.listener());
        int follower = choose(local, offset, replicas.longPoll, backoff, now);
        if (follower == Replicas.NONE) {
            backoff.postpone(now);
            return Replicas.NONE;
        }
        if (!consumer.isRedirectable()) {
            log.record(consumer, assignment.partition().topic(), SelectorReason.SELECTOR_REASON_UNKNOWN_LIBRARY, now);
            backoff.postpone(now);
            return Replicas.NONE;
        }
        if (backoff.ignoresRedirects()) {
            log.record(consumer, assignment.partition().topic(), SelectorReason.SELECTOR_REASON_IGNORES_REDIRECTS, now);
        }
        backoff.onRedirect(offset, now);
        return follower;
    }

    /** Returns the most advanced of a zone's followers that can serve an offset, or {@link Replicas#NONE}. */
    static int choose(List<Follower> local, long offset, Duration longPoll, RedirectBackoff backoff, long now) {
        List<Follower> healthy = local.stream().filter(follower -> follower.isHealthy(longPoll)).toList();
        if (healthy.isEmpty() && !local.isEmpty()) {
            backoff.onUnhealthyFollowers(now);
        }
        if (!backoff.hasFollowerRecovered(now)) {
            return Replicas.NONE;
        }
        return healthy.stream().filter(follower -> follower.hasOffset(offset))
                .max(Comparator.comparingLong(Follower::logEndOffset).thenComparingInt(Follower::id))
                .map(Follower::id).orElse(Replicas.NONE);
    }
}
