// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.selector;

import java.time.Duration;

/**
 * A partition that consumers have read from this broker while it was a follower, in one leader epoch. Thread-safe; times
 * are those of System.nanoTime.
 */
final class FollowedPartition {
    /** For how long after its long poll a follower may be without a response that shows it to be up to date. */
    static final Duration MAX_SILENCE = Duration.ofMillis(2_500);
    /** A busy consumer sends its next fetch within this time after a response. */
    private static final Duration TURNAROUND = Duration.ofSeconds(1);

    /** Kafka's Partition. */
    final Object partition;
    final int leaderEpoch;

    private volatile long consumedUntil;
    private volatile long upToDateAt;
    private volatile long leaderHighWatermark;

    FollowedPartition(Object partition, int leaderEpoch, long now) {
        this.partition = partition;
        this.leaderEpoch = leaderEpoch;
        consumedUntil = now;
        upToDateAt = now;
    }

    /** Records a consumer's fetch, which may wait for records. */
    synchronized void onConsumerFetch(int maxWaitMs, long now) {
        long until = now + Duration.ofMillis(Math.max(0, maxWaitMs)).plus(TURNAROUND).toNanos();
        if (until - consumedUntil > 0) {
            consumedUntil = until;
        }
    }

    /** Whether a consumer's fetch is waiting, or is about to arrive. */
    boolean hasConsumers(long now) {
        return consumedUntil - now > 0;
    }

    void onLeaderHighWatermark(long highWatermark) {
        leaderHighWatermark = highWatermark;
    }

    /** Records that the leader has returned an error. Kafka includes the partition in the first response after that. */
    void onLeaderError() {
        leaderHighWatermark = Long.MAX_VALUE;
    }

    /**
     * Records that this partition's fetcher has processed a response. If an incremental response omits the partition, the
     * leader's high watermark is unchanged.
     */
    void onLeaderResponse(long receivedAt, long logEndOffset) {
        if (logEndOffset >= leaderHighWatermark && receivedAt - upToDateAt > 0) {
            upToDateAt = receivedAt;
        }
    }

    /** Whether consumers may be missing committed records here. It needs neither the leader nor the controller. */
    boolean isBehind(Duration longPoll, long now) {
        return now - upToDateAt > longPoll.toNanos() + MAX_SILENCE.toNanos();
    }
}
