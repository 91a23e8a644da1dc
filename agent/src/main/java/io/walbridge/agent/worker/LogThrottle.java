// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.worker;

import java.time.Duration;
import java.util.LinkedHashMap;
import java.util.Map;

/** Limits repeated log messages to one per subject and period. Thread-safe. */
public final class LogThrottle {
    /** Bounds the memory. An evicted subject may be logged again before its period has ended. */
    private static final int MAX_SUBJECTS = 1000;

    private final long periodNanos;
    /** When each subject was last logged, in System.nanoTime units. */
    private final Map<Object, Long> lastLoggedNanos = new LinkedHashMap<>() {
        private static final long serialVersionUID = 1L;

        @Override
        protected boolean removeEldestEntry(Map.Entry<Object, Long> eldest) {
            return size() > MAX_SUBJECTS;
        }
    };

    public LogThrottle(Duration period) {
        periodNanos = period.toNanos();
    }

    /**
     * Returns whether a message may be logged now. If so, the subject's next period starts.
     *
     * @param subject any key with equals and hashCode, such as a partition or the class that logs
     */
    public synchronized boolean allows(Object subject) {
        long now = System.nanoTime();
        Long previous = lastLoggedNanos.get(subject);
        if (previous != null && now - previous < periodNanos) {
            return false;
        }
        lastLoggedNanos.put(subject, now);
        return true;
    }
}
