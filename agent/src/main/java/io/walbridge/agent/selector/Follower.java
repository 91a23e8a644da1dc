// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.selector;

import java.time.Duration;

/**
 * A follower as its leader sees it.
 *
 * @param id the follower's broker id
 * @param lag the time since the follower last fetched from the end of the leader's log
 */
record Follower(int id, boolean isInSync, Duration lag, long logStartOffset, long logEndOffset) {
    /**
     * The lag that a healthy follower may have beyond one long poll. It is less than the staleness at which a follower
     * sends consumers back ({@link SendBack}), so that the leader has stopped redirecting them by then.
     */
    static final Duration MAX_LAG = Duration.ofMillis(1_500);

    /**
     * Whether consumers may be redirected to this follower. The check is much stricter than that of the ISR, so that consumers avoid
     * a dead broker long before its session expires.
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
