// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.relay;

import org.apache.kafka.server.log.remote.storage.RemoteWalLogSegmentMetadata;

import java.time.Duration;
import java.util.ArrayDeque;
import java.util.ArrayList;
import java.util.Deque;
import java.util.List;
import java.util.Map;
import java.util.NavigableMap;
import java.util.TreeMap;

/**
 * The recent upload results of one partition in one leader epoch, during which each offset is written once. It has no
 * clock; times are those of System.nanoTime. Thread-safe, and its monitor is a leaf lock.
 */
final class PartitionIndex {
    /** Older pointers are not served. The daemon keeps objects for minutes; see gc.RelayedRetention. */
    static final Duration TTL = Duration.ofSeconds(10);

    /**
     * The record batches from one offset to another, exclusive.
     *
     * @param segments their stored copy, by fetcher id; other fetchers get them inline, for inlineReason
     */
    record Run(long from, long to, int size, Map<Integer, RemoteWalLogSegmentMetadata> segments, String inlineReason,
            long addedAt) {
        boolean isStored(int fetcher) {
            return segments.containsKey(fetcher);
        }
    }

    /**
     * What a follower receives from one offset.
     *
     * @param runs consecutive, and either all stored or all inline; if there are none, the records are withheld unless
     *     inlineReason is set
     * @param endOffset the follower is caught up once it has reached this offset, or the log end if that is lower
     * @param inlineReason null unless the records are sent inline
     */
    record Plan(List<Run> runs, long endOffset, String inlineReason) {
        static Plan inline(String reason) {
            return new Plan(List.of(), Long.MAX_VALUE, reason);
        }

        /** Returns how many bytes to read. Whole runs may exceed a positive maxBytes. */
        int readBytes(int maxBytes) {
            if (maxBytes == 0 || runs.isEmpty()) {
                return inlineReason == null ? 0 : maxBytes;
            }
            return runs.stream().mapToInt(Run::size).sum();
        }

        /** Returns the stored runs that replace this many bytes of records. A read ends at the end of a log segment. */
        List<Run> stored(int bytes) {
            if (inlineReason != null || runs.isEmpty()) {
                return List.of();
            }
            int count = 1;
            for (long sum = runs.get(0).size; count < runs.size() && (sum += runs.get(count).size) <= bytes; ) {
                count++;
            }
            return runs.subList(0, count);
        }
    }

    /** The log had reached an offset at some time. */
    private record Appended(long end, long at) {}

    private final NavigableMap<Long, Run> runs = new TreeMap<>();
    /** The appends beyond {@link #released}, oldest first. */
    private final Deque<Appended> pending = new ArrayDeque<>();
    /** Lower offsets precede the upload, or have been evicted. */
    private long start;
    /** Lower offsets are no longer withheld: each has a run, or has timed out. */
    private long released;

    PartitionIndex(long start) {
        this.start = start;
        released = start;
    }

    /** Adds a run, and returns whether followers may still be waiting for it. */
    synchronized boolean add(Run run) {
        runs.put(run.from, run);
        return isAwaited(run.to);
    }

    /** Whether some offsets below this one are withheld until they are uploaded. */
    synchronized boolean isAwaited(long to) {
        return to > released;
    }

    /**
     * Returns the plan for a fetch.
     *
     * @param maxBytes limits the runs after the first
     * @param inlineReason if not null, nothing is withheld, for this reason
     */
    synchronized Plan plan(int fetcher, long offset, int maxBytes, String inlineReason, long now) {
        Run first = find(offset);
        if (first != null && now - first.addedAt > TTL.toNanos() || first == null && offset < start) {
            return Plan.inline(Reasons.CATCH_UP);
        }
        if (inlineReason != null && (first == null || !first.isStored(fetcher))) {
            return Plan.inline(inlineReason);
        }
        if (first == null) {
            return offset < released ? Plan.inline(Reasons.UPLOAD_TIMEOUT) : new Plan(List.of(), offset, null);
        }
        List<Run> chain = new ArrayList<>(List.of(first));
        long bytes = first.size;
        long end = first.to;
        for (Run run = runs.get(end); run != null; run = runs.get(end)) {
            bytes += run.size;
            if (chain.get(chain.size() - 1).to == end && run.isStored(fetcher) == first.isStored(fetcher)
                    && bytes <= maxBytes) {
                chain.add(run);
            }
            end = run.to;
        }
        return new Plan(chain, Math.max(end, released), first.isStored(fetcher) ? null : first.inlineReason);
    }

    /**
     * Releases the offsets that have been withheld for the timeout, and returns whether there were any. It
     * also evicts the runs that no in-sync follower needs.
     */
    synchronized boolean expire(long logEndOffset, long highWatermark, long timeoutNanos, long now) {
        if (logEndOffset > (pending.isEmpty() ? released : pending.getLast().end)) {
            pending.add(new Appended(logEndOffset, now));
        }
        boolean timedOut = false;
        while (!pending.isEmpty()) {
            for (Run run = find(released); run != null; run = find(released)) {
                released = run.to;
            }
            if (pending.peek().end > released) {
                if (now - pending.peek().at < timeoutNanos) {
                    break;
                }
                released = pending.peek().end;
                timedOut = true;
            }
            pending.poll();
        }
        for (Map.Entry<Long, Run> oldest; (oldest = runs.firstEntry()) != null; runs.pollFirstEntry()) {
            Run run = oldest.getValue();
            if (run.to > released || run.to > highWatermark && now - run.addedAt <= TTL.toNanos()) {
                break;
            }
            start = Math.max(start, run.to);
        }
        return timedOut;
    }

    private Run find(long offset) {
        Map.Entry<Long, Run> floor = runs.floorEntry(offset);
        return floor != null && offset < floor.getValue().to ? floor.getValue() : null;
    }
}
