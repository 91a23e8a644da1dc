// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.relay;

import io.walbridge.agent.worker.Backoff;

import java.time.Duration;
import java.util.Map;

/**
 * The period after an upload timeout in which a leader sends all records inline, and uploads none. Thread-safe.
 *
 * <p>A timeout wastes the uploads of one withholding limit, because their records are paid for twice. The first suspension lasts as
 * long as that limit, and each further timeout doubles it. Uploads that finish in time cancel a timeout only once they have earned
 * its cost back. A storage manager that is fast only occasionally therefore backs off like one that is always slow.
 * Time alone cancels no timeout, and neither does a declined upload, because they earn nothing.
 */
final class Suspension {
    /**
     * How many withholding limits of timely uploads cancel one timeout. The daemon stores an upload that costs up to four fifths of
     * the cross-AZ transfer, and thus saves only one fifth. Four such uploads pay for a wasted upload, and the fifth is a margin.
     */
    private static final int LIMITS_PER_TIMEOUT = 5;

    private volatile Duration maxLength = RelayConfig.cooldown(Map.of()).max();
    private volatile long endsAt;
    /** The timeouts that timely uploads have not cancelled yet. Guarded by this. */
    private double timeouts;
    /** When the latest timely upload finished. Guarded by this. */
    private long uploadedAt;

    Suspension(long now) {
        endsAt = now;
        uploadedAt = now;
    }

    void setMaxLength(Duration max) {
        maxLength = max;
    }

    boolean isActive(long now) {
        return now - endsAt < 0;
    }

    /** Begins a suspension after a timeout. One fault makes several fetches time out, so an active suspension is not changed. */
    synchronized void begin(Duration withholdingLimit, long now) {
        if (isActive(now)) {
            return;
        }
        Duration max = maxLength;
        Duration length = new Backoff(withholdingLimit, max).delay(1 + (int) timeouts);
        if (length.compareTo(max) < 0) {
            timeouts++; // Further timeouts would only delay the return to short suspensions.
        }
        endsAt = now + length.toNanos();
    }

    /**
     * Records an upload whose followers have received pointers. It holds the records of at most one upload interval. A busy leader
     * divides an interval among several uploads, so only the time since the previous upload counts.
     */
    synchronized void recordUploadInTime(Duration interval, Duration withholdingLimit, long finishedAt) {
        long coveredNanos = Math.min(interval.toNanos(), Math.max(0, finishedAt - uploadedAt));
        uploadedAt = finishedAt;
        double share = (double) coveredNanos / Math.max(1, LIMITS_PER_TIMEOUT * withholdingLimit.toNanos());
        timeouts = Math.max(0, timeouts - share);
    }
}
