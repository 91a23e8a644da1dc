// SPDX-License-Identifier: Apache-2.0
package io.walbridge.simulator.storage;

import io.walbridge.proto.v1.SessionResponse;
import io.walbridge.simulator.runtime.Entropy;
import io.walbridge.simulator.runtime.VirtualTime;

import java.time.Duration;
import java.util.concurrent.TimeUnit;

/**
 * The decisions of one daemon process. The real daemon derives them from prices and rates, which the simulated traffic is too light
 * to vary. The model therefore draws them at random, from everything that the real daemon can decide.
 */
final class DaemonPolicy {
    /** On AWS, a new daemon suspends the relay until it has checked its route to the buckets. That takes up to this long. */
    private static final Duration MAX_ROUTE_CHECK = Duration.ofSeconds(1);
    /** The load changes with one in this many of the agent's reports, which come twice a second. */
    private static final int LOAD_CHANGE_ODDS = 4;
    /** The possible percentages of the uploads that are worth storing near the break-even rate. At 0, all are sent inline. */
    private static final int[] WORTHWHILE_PERCENTS = {0, 0, 2, 50, 90};
    /** Near the break-even rate, one in this many worthwhile uploads finds the daemon's buffer full. */
    private static final int BUFFER_FULL_ODDS = 20;

    private final StorageKind kind;
    private final boolean mayCopyPerReader;
    private final Duration routeCheckEnd = VirtualTime.now().plusNanos(Entropy.nextLong(MAX_ROUTE_CHECK.toNanos()));
    private SessionResponse pacing;
    private int worthwhilePercent;
    /** When an upload was last worth storing, or null before the first such upload. */
    private Duration lastWorthwhile;
    /** Whether followers have stopped waiting for uploads. See the package comment of server/relay/batchstore. */
    private boolean isAllInline;

    DaemonPolicy(StorageKind kind, boolean mayCopyPerReader) {
        this.kind = kind;
        this.mayCopyPerReader = mayCopyPerReader;
        changeLoad();
    }

    /** Receives a report of the agent. */
    void onReport() {
        if (Entropy.nextLong(LOAD_CHANGE_ODDS) == 0) {
            changeLoad();
        }
    }

    private void changeLoad() {
        long intervalNanos = between(kind.duration("interval.min").toNanos(), kind.duration("interval.max").toNanos());
        pacing = SessionResponse.newBuilder()
                .setCopyIntervalMicros((int) TimeUnit.NANOSECONDS.toMicros(intervalNanos))
                .setObjectBytes((int) between(kind.bytes("object.bytes.min"), kind.bytes("object.bytes.max")))
                .setCopyPerReader(mayCopyPerReader && Entropy.nextLong(2) == 0)
                .setWithholdMillis((int) kind.withholdingLimit().toMillis())
                .setFetchBytes(kind.bytes("fetch.bytes"))
                .build();
        worthwhilePercent = WORTHWHILE_PERCENTS[(int) Entropy.nextLong(WORTHWHILE_PERCENTS.length)];
    }

    private static long between(long min, long max) {
        return min + Entropy.nextLong(max - min + 1);
    }

    /** Returns a heartbeat without an inline reason. */
    SessionResponse pacing() {
        return pacing;
    }

    boolean isCheckingRoute() {
        return VirtualTime.now().compareTo(routeCheckEnd) < 0;
    }

    boolean isAllInline() {
        return isAllInline;
    }

    /** Decides about an upload as Store.admit in server/relay/batchstore does. Returns why it is declined, or "" if it is stored. */
    String admit(boolean isNearBreakEven) {
        Duration now = VirtualTime.now();
        boolean isWorthwhile = !isNearBreakEven || Entropy.nextLong(100) < worthwhilePercent;
        if (isWorthwhile) {
            lastWorthwhile = now;
        }
        boolean wasAllInline = isAllInline;
        isAllInline = lastWorthwhile == null || now.minus(lastWorthwhile).compareTo(DaemonConstants.INLINE_DELAY) > 0;
        if (!isWorthwhile || wasAllInline) {
            return DaemonConstants.BELOW_MIN_SIZE;
        }
        return isNearBreakEven && Entropy.nextLong(BUFFER_FULL_ODDS) == 0 ? DaemonConstants.BUFFER_FULL : "";
    }
}
