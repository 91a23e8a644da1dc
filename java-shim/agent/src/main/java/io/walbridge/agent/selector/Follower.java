// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.selector;

import java.time.Duration;

/**
 * A follower as its leader sees it.
 *
 * @param lag the time since it last fetched from the end of the leader's log
 */
record Follower(int id, boolean isInSync, Duration lag, long logStartOffset, long logEndOffset) {
    /** Less than {@link FollowedPartition#MAX_SILENCE}, so that a leader stops redirecting before the follower sends back. */
    static final Duration MAX_LAG = Duration.ofMillis(1_500);

    /**
     * This is much stricter than the ISR, so that consumers avoid a dead broker long before its session expires.
     *
     * @param longPoll how long an idle follower waits between two fetches
     */
    boolean isHealthy(Duration longPoll) {
        return isInSync && lag.compareTo(longPoll.plus(MAX_LAG)) <= 0;
    }

    boolean hasOffset(long offset) {
        return logStartOffset <= offset && offset <= logEndOffset;
    }
}
