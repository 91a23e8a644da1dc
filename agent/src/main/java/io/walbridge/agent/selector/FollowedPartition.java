// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.selector;

import java.time.Duration;

/**
 * A partition that consumers have read from this broker while it was a follower, in one leader epoch. It records whether the
 * partition still has consumers, and when the replica was last known to be <em>up to date</em>: it had all records below the high
 * watermark in its leader's response.
 *
 * <p>Request handlers report the consumers, and the replica fetcher reports the leader's responses. Thread-safe; times are values of
 * System.nanoTime.
 */
final class FollowedPartition {
    /** A busy consumer sends its next fetch within this time after a response. */
    private static final Duration CONSUMER_TURNAROUND = Duration.ofSeconds(1);

    /** Kafka's Partition. */
    final Object partition;
    final int leaderEpoch;

    /** Until this time, a consumer's fetch may be waiting, or be about to arrive. */
    private volatile long consumedUntil;
    private volatile long upToDateAt;
    /** The high watermark in the leader's latest response for this partition, or Long.MAX_VALUE after an error. */
    private volatile long leaderHighWatermark;

    FollowedPartition(Object partition, int leaderEpoch, long now) {
        this.partition = partition;
        this.leaderEpoch = leaderEpoch;
        consumedUntil = now;
        upToDateAt = now;
    }

    /** Records a consumer's fetch, which may wait for records for up to maxWaitMs. */
    synchronized void onConsumerFetch(int maxWaitMs, long now) {
        Duration maxWait = Duration.ofMillis(Math.max(0, maxWaitMs)); // A client can send a negative value.
        long nextFetchBy = now + maxWait.plus(CONSUMER_TURNAROUND).toNanos();
        if (nextFetchBy - consumedUntil > 0) {
            consumedUntil = nextFetchBy;
        }
    }

    /** Whether a consumer's fetch is waiting, or is about to arrive. */
    boolean hasConsumers(long now) {
        return consumedUntil - now > 0;
    }

    void onLeaderHighWatermark(long highWatermark) {
        leaderHighWatermark = highWatermark;
    }

    /**
     * Records that the leader has returned an error. The replica is then not up to date until the leader sends a high watermark
     * again. Kafka does that in its first response without the error, even if the partition is idle.
     */
    void onLeaderError() {
        leaderHighWatermark = Long.MAX_VALUE;
    }

    /**
     * Records that this partition's fetcher has processed a response. The response need not mention the partition: if an incremental
     * response omits it, the leader's high watermark is unchanged.
     */
    void onLeaderResponse(long receivedAt, long logEndOffset) {
        boolean isUpToDate = logEndOffset >= leaderHighWatermark;
        if (isUpToDate && receivedAt - upToDateAt > 0) {
            upToDateAt = receivedAt;
        }
    }

    /**
     * Whether consumers may be missing committed records on this replica. The check needs neither the leader nor the controller,
     * because either of them may be unreachable.
     *
     * @param maxStaleness for how long the replica may lack a confirmation that it is up to date
     */
    boolean isBehind(Duration maxStaleness, long now) {
        return now - upToDateAt > maxStaleness.toNanos();
    }
}
