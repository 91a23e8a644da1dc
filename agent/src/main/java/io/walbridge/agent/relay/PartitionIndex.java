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
 * The recent upload results of one partition in one leader epoch. Within an epoch each offset is written only once, so a result
 * cannot refer to truncated records.
 *
 * <p>New records are <em>withheld</em> from the followers that accept pointers. They are <em>released</em> when their upload has a
 * result, or when they have been in Kafka's log for the withholding limit. In the latter case they are <em>overdue</em> until they have
 * a result.
 *
 * <p>The class has no clock; times are values of System.nanoTime. It is thread-safe, and takes no other lock while it holds its own.
 */
final class PartitionIndex {
    /** Older pointers are not served, so none refers to a deleted object. The daemon keeps objects for minutes (expiry.Retention). */
    static final Duration POINTER_TTL = Duration.ofSeconds(10);

    /**
     * The upload result of consecutive record batches.
     *
     * @param from the first offset
     * @param to the offset after the last record
     * @param size the bytes of the batches
     * @param segments the stored copy of the batches, by the id of each fetcher that gets a pointer
     * @param inlineReason why all other fetchers get the batches inline
     */
    record Run(long from, long to, int size, Map<Integer, RemoteWalLogSegmentMetadata> segments, String inlineReason,
            long addedAt) {
        boolean isStoredFor(int fetcherId) {
            return segments.containsKey(fetcherId);
        }

        boolean isExpired(long now) {
            return now - addedAt > POINTER_TTL.toNanos();
        }
    }

    /**
     * What a follower receives when it fetches from some offset. There are four cases:
     * <ul>
     *   <li>runs and no inline reason: it receives pointers to those runs;
     *   <li>runs and an inline reason: it receives those runs inline;
     *   <li>no runs and an inline reason: it receives whatever Kafka reads, inline;
     *   <li>no runs and no inline reason: it receives nothing, because any records at the offset are withheld.
     * </ul>
     *
     * @param runs consecutive runs, of which the first contains the offset
     * @param endOffset the follower is caught up once it has reached this offset, or the log end offset if that is lower
     */
    record Plan(List<Run> runs, long endOffset, String inlineReason) {
        static Plan inline(String reason) {
            return new Plan(List.of(), Long.MAX_VALUE, reason);
        }

        static Plan withheld(long fetchOffset) {
            return new Plan(List.of(), fetchOffset, null);
        }

        boolean withholdsRecords() {
            return runs.isEmpty() && inlineReason == null;
        }

        /**
         * Returns how many bytes Kafka should read from its log. Runs are read whole, even if they exceed the limit.
         *
         * @param maxBytes Kafka's own limit for this read, which is 0 if the response is full
         */
        int readBytes(int maxBytes) {
            if (maxBytes == 0 || withholdsRecords()) {
                return 0;
            }
            if (runs.isEmpty()) {
                return maxBytes;
            }
            int bytes = 0;
            for (Run run : runs) {
                bytes += run.size;
            }
            return bytes;
        }

        /**
         * Returns the runs whose pointers replace the records that Kafka has read, or none if the records are sent inline. Kafka
         * can have read less than was planned, because a read stops at the end of a log segment. The first run is always included.
         */
        List<Run> storedRuns(int readBytes) {
            if (inlineReason != null || runs.isEmpty()) {
                return List.of();
            }
            int count = 1;
            long bytes = runs.get(0).size;
            while (count < runs.size()) {
                bytes += runs.get(count).size;
                if (bytes > readBytes) {
                    break;
                }
                count++;
            }
            return runs.subList(0, count);
        }
    }

    /** A log end offset, and when it was first seen. The deadline of the records below it counts from that time. */
    private record SeenLogEnd(long offset, long seenAt) {}

    /** The runs, by their first offset. There can be gaps, because uploads finish in any order. */
    private final NavigableMap<Long, Run> runs = new TreeMap<>();
    /** The log end offsets beyond {@link #deadlineOffset}, oldest first. */
    private final Deque<SeenLogEnd> recentLogEnds = new ArrayDeque<>();
    /** Lower offsets precede the start of the upload, or their runs have been evicted. */
    private long startOffset;
    /** The deadline of all lower offsets has passed. */
    private long deadlineOffset;

    /** @param startOffset where the upload of the partition starts */
    PartitionIndex(long startOffset) {
        this.startOffset = startOffset;
        this.deadlineOffset = startOffset;
    }

    /** Adds a run, and evicts the earlier runs that all in-sync followers have, or that have expired. */
    synchronized void add(Run run, long highWatermark, long now) {
        while (!runs.isEmpty()) {
            Run oldest = runs.firstEntry().getValue();
            if (oldest.to > highWatermark && !oldest.isExpired(now)) {
                break;
            }
            startOffset = Math.max(startOffset, oldest.to);
            runs.pollFirstEntry();
        }
        runs.put(run.from, run);
    }

    /**
     * Starts the deadline of the records that are new in Kafka's log, and applies the deadlines that have passed.
     *
     * @return whether some deadlines have not passed yet
     */
    synchronized boolean updateDeadlines(long logEndOffset, long limitNanos, long now) {
        long knownLogEnd = recentLogEnds.isEmpty() ? deadlineOffset : recentLogEnds.getLast().offset;
        if (logEndOffset > knownLogEnd) {
            recentLogEnds.add(new SeenLogEnd(logEndOffset, now));
        }
        while (!recentLogEnds.isEmpty() && now - recentLogEnds.getFirst().seenAt >= limitNanos) {
            deadlineOffset = recentLogEnds.removeFirst().offset;
        }
        return !recentLogEnds.isEmpty();
    }

    /** Whether the deadline of all offsets below the given offset has passed. */
    synchronized boolean isPastDeadline(long endOffset) {
        return endOffset <= deadlineOffset;
    }

    /** Whether the record at an offset has passed its deadline, and still has no upload result. */
    synchronized boolean isOverdue(long offset) {
        return offset >= startOffset && offset < deadlineOffset && findRun(offset) == null;
    }

    /**
     * Returns the plan for a fetch from an offset.
     *
     * @param maxBytes limits the total size of the runs, except that the first run is always included
     * @param inlineReason if not null, nothing is withheld: records that are not stored yet are sent inline, for this reason
     */
    synchronized Plan plan(int fetcherId, long offset, int maxBytes, String inlineReason, long now) {
        Run first = findRun(offset);
        boolean isTooOld = first == null ? offset < startOffset : first.isExpired(now);
        if (isTooOld) {
            return Plan.inline(Reasons.CATCH_UP);
        }
        boolean isStored = first != null && first.isStoredFor(fetcherId);
        if (inlineReason != null && !isStored) {
            return Plan.inline(inlineReason);
        }
        if (first != null) {
            return planRuns(first, fetcherId, maxBytes);
        }
        if (isOverdue(offset)) {
            return Plan.inline(Reasons.UPLOAD_TIMEOUT);
        }
        return Plan.withheld(offset);
    }

    /**
     * Plans to send a run, and the adjacent runs that fit and take the same path: all as pointers, or all inline. The plan's end
     * offset also covers the adjacent runs that are left out, because those runs are not withheld either.
     */
    private Plan planRuns(Run first, int fetcherId, int maxBytes) {
        boolean isStored = first.isStoredFor(fetcherId);
        List<Run> planned = new ArrayList<>(List.of(first));
        long plannedEnd = first.to;
        long availableEnd = first.to;
        long availableBytes = first.size;
        for (Run run = runs.get(availableEnd); run != null; run = runs.get(availableEnd)) {
            availableBytes += run.size;
            boolean followsPlanned = plannedEnd == availableEnd;
            boolean takesSamePath = run.isStoredFor(fetcherId) == isStored;
            if (followsPlanned && takesSamePath && availableBytes <= maxBytes) {
                planned.add(run);
                plannedEnd = run.to;
            }
            availableEnd = run.to;
        }
        long endOffset = Math.max(availableEnd, deadlineOffset);
        String inlineReason = isStored ? null : first.inlineReason;
        return new Plan(planned, endOffset, inlineReason);
    }

    /** Returns the run that contains an offset, or null. */
    private Run findRun(long offset) {
        Map.Entry<Long, Run> floor = runs.floorEntry(offset);
        if (floor == null || offset >= floor.getValue().to) {
            return null;
        }
        return floor.getValue();
    }
}
