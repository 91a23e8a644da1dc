// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.retention;

import java.util.Map;
import java.util.NavigableMap;
import java.util.TreeMap;

/**
 * A sparse index from the offsets of an RF=1 log to the time windows that contain them. The offsets between the
 * previous step and a step's own offset are in that step's window or a later one.
 *
 * <p>Sections may be added repeatedly and in any order. Lookups may return too early a window, but never too late a
 * one. Not thread-safe.
 */
final class WindowIndex {
    /** Limits the excess retention to about one seventh. */
    static final int MAX_STEPS = 20;
    /** The latest steps are never merged, which keeps the scan short when a log tail is recovered. */
    private static final int EXACT_STEPS = 4;

    /** Both offsets and windows are ascending. */
    private final TreeMap<Long, TimeWindow> steps = new TreeMap<>();

    /** Records that the window contains a section whose exclusive end offset is {@code to}. */
    void add(long to, TimeWindow window) {
        Map.Entry<Long, TimeWindow> after = steps.ceilingEntry(to);
        if (after != null && after.getValue().compareTo(window) <= 0) {
            return; // A later offset already pins this window.
        }
        Map.Entry<Long, TimeWindow> before = steps.floorEntry(to);
        while (before != null && before.getValue().compareTo(window) >= 0) {
            steps.remove(before.getKey());
            before = steps.floorEntry(to);
        }
        steps.put(to, window);
        if (steps.size() > MAX_STEPS) {
            mergeClosest();
        }
    }

    /** Drops the steps that only cover earlier offsets. */
    void trimBefore(long offset) {
        steps.headMap(offset, true).clear();
    }

    /**
     * Pins any sections, in this window or later, that were uploaded between the last write of the pins and a crash.
     */
    void addOpenEnd(TimeWindow window) {
        add(Long.MAX_VALUE, window);
    }

    /** Bounds the step added by {@link #addOpenEnd}, once the log end offset is known. */
    void closeOpenEnd(long offset) {
        TimeWindow openEnd = steps.remove(Long.MAX_VALUE);
        if (openEnd != null) {
            add(offset, openEnd);
        }
    }

    /** Returns the first window that may contain this offset or a later one, or null. */
    TimeWindow from(long offset) {
        Map.Entry<Long, TimeWindow> step = steps.higherEntry(offset);
        return step == null ? null : step.getValue();
    }

    /** Returns the oldest pinned window, or null. */
    TimeWindow oldest() {
        return steps.isEmpty() ? null : steps.firstEntry().getValue();
    }

    NavigableMap<Long, TimeWindow> steps() {
        return steps;
    }

    /** Merges the two steps whose windows are closest, which pins the earlier window slightly longer. */
    private void mergeClosest() {
        long first = steps.firstKey();
        long second = first;
        long closest = Long.MAX_VALUE;
        Map.Entry<Long, TimeWindow> before = steps.firstEntry();
        int left = steps.size() - EXACT_STEPS - 1;
        for (Map.Entry<Long, TimeWindow> step : steps.tailMap(first, false).entrySet()) {
            if (left-- == 0) {
                break;
            }
            long distance = step.getValue().minute() - before.getValue().minute();
            if (distance < closest) {
                closest = distance;
                first = before.getKey();
                second = step.getKey();
            }
            before = step;
        }
        steps.put(second, steps.remove(first));
    }
}
