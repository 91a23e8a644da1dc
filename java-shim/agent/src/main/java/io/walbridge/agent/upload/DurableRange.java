// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.upload;

import java.util.Map;
import java.util.TreeMap;

/**
 * The contiguous range of durable offsets of one partition in one leader epoch. Uploads complete in any order and may
 * overlap after retries. Thread-safe.
 */
final class DurableRange {
    private long start;
    private long end;
    /** Durable ranges beyond a gap, from start to exclusive end. They neither overlap nor touch. */
    private final TreeMap<Long, Long> ahead = new TreeMap<>();

    DurableRange(long start) {
        this.start = start;
        end = start;
    }

    synchronized long start() {
        return start;
    }

    /** The first offset after the range. */
    synchronized long end() {
        return end;
    }

    /** Records that [from, to) is durable. */
    synchronized void stored(long from, long to) {
        if (to <= end) {
            return;
        }
        long first = from;
        long stop = to;
        Map.Entry<Long, Long> before = ahead.floorEntry(first);
        if (before != null && before.getValue() >= first) {
            first = before.getKey();
        }
        Map.Entry<Long, Long> next = ahead.ceilingEntry(first);
        while (next != null && next.getKey() <= stop) {
            stop = Math.max(stop, next.getValue());
            ahead.remove(next.getKey());
            next = ahead.ceilingEntry(first);
        }
        if (first <= end) {
            end = stop;
        } else {
            ahead.put(first, stop);
        }
    }

    /** Advances the start, which closes any gap below offset. */
    synchronized void logStart(long offset) {
        stored(Math.min(end, offset), offset);
        start = Math.max(start, offset);
    }

    /** Resets to an empty range at offset. No completed or in-flight upload may extend beyond it. */
    synchronized void restart(long offset) {
        ahead.clear();
        start = offset;
        end = offset;
    }
}
