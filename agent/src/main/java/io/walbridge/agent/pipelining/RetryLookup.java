// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.pipelining;

import io.walbridge.agent.broker.RecordBatches;
import io.walbridge.agent.broker.RecordBatches.Header;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

import java.nio.ByteBuffer;
import java.util.ArrayDeque;
import java.util.Collection;
import java.util.Collections;
import java.util.Deque;
import java.util.Map;
import java.util.NavigableMap;
import java.util.Optional;
import java.util.TreeMap;
import java.util.WeakHashMap;

/**
 * Lets Kafka recognize the retry of a batch that precedes a restart, a truncation or a restore (ADR 20).
 *
 * <p>Kafka remembers each producer's last five batches in an <em>entry</em>, but its snapshot of the entries has only the last batch
 * (KAFKA-9199). When a retry is older than its producer's entry, this class reads batch headers backward from the snapshot's offset,
 * and returns the forgotten batches to the entries of all producers. Kafka then checks for a duplicate as usual.
 *
 * <p>Each loaded snapshot has one scan, which a later retry continues. No client can therefore make the broker read a header twice,
 * or use up the scan at the expense of another client.
 *
 * <p>Parameters named log are a UnifiedLog, and those named producers are its ProducerStateManager. Thread-safe, because Kafka
 * calls both entry points under the log's lock, or before it uses the log.
 */
final class ForgottenBatches {
    /** The most headers that one scan reads. */
    static final int MAX_HEADERS = 20_000;

    private static final Logger LOG = LoggerFactory.getLogger(ForgottenBatches.class);

    private final ForgottenBatchHooks hooks;
    /** The scans that can continue, by ProducerStateManager. */
    private final Map<Object, Scan> scans = Collections.synchronizedMap(new WeakHashMap<>());

    /** The progress of a scan. */
    private static final class Scan {
        /** The batches below this offset have not been read. */
        long offset;
        int remainingHeaders = MAX_HEADERS;

        Scan(long offset) {
            this.offset = offset;
        }
    }

    ForgottenBatches(ForgottenBatchHooks hooks) {
        this.hooks = hooks;
    }

    /** Kafka has replaced the entries with those of a snapshot, which covers the batches below an offset. */
    void onSnapshotLoaded(Object producers, long offset) {
        scans.put(producers, new Scan(offset));
    }

    /** Runs before Kafka checks whether MemoryRecords are a duplicate. It never throws. */
    void beforeAppend(Object log, Object records, Object origin) {
        try {
            if (origin != (Object) hooks.clientOrigin.invokeExact()) {
                return;
            }
            // Kafka has validated the records, and accepts only one batch from a client.
            Header batch = RecordBatches.header((ByteBuffer) (Object) hooks.buffer.invokeExact(records));
            Object producers = (Object) hooks.producerStateOf.invokeExact(log);
            if (mayBeForgotten(producers, batch)) {
                continueScan(log, producers, batch);
            }
        } catch (Throwable e) {
            LOG.debug("Cannot check whether a batch for {} is a retry", log, e);
        }
    }

    /** Whether a batch is older than its producer's entry, and the entry has room for older batches. */
    private boolean mayBeForgotten(Object producers, Header batch) throws Throwable {
        Object entry = incompleteEntry(producers, batch);
        return entry != null && batch.precedes((int) hooks.firstSequence.invokeExact(entry));
    }

    /** Returns the entry of a batch's producer if it has the same epoch, at least one batch, and room for more. Otherwise returns null. */
    private Object incompleteEntry(Object producers, Header batch) throws Throwable {
        if (!batch.hasSequence()) {
            return null;
        }
        Object entry = ((Optional<?>) (Object) hooks.entryOf.invokeExact(producers, batch.producerId())).orElse(null);
        if (entry == null || (short) hooks.producerEpoch.invokeExact(entry) != batch.producerEpoch()) {
            return null;
        }
        int size = batchesOf(entry).size();
        return size > 0 && size < (int) hooks.maxBatches.invokeExact() ? entry : null;
    }

    /** Reads until the entry of a retry reaches back to that retry, or is full. A scan ends at its limit, the log's start, or an error. */
    private void continueScan(Object log, Object producers, Header retry) {
        Scan scan = scans.remove(producers);
        if (scan == null) {
            return;
        }
        try {
            NavigableMap<Long, Object> segments = segmentsOf(log);
            while (mayBeForgotten(producers, retry)) {
                Map.Entry<Long, Object> segment = segments.lowerEntry(scan.offset);
                if (segment == null || scan.remainingHeaders == 0) {
                    return;
                }
                for (Header batch : readPrevious(scan, segment.getKey(), segment.getValue())) {
                    remember(producers, batch);
                }
            }
            scans.put(producers, scan);
        } catch (Throwable e) {
            LOG.warn("Cannot read the earlier batches of {}, so a producer's retry may be duplicated", log, e);
        }
    }

    /** Returns a log's segments by their base offsets. */
    private NavigableMap<Long, Object> segmentsOf(Object log) throws Throwable {
        NavigableMap<Long, Object> segments = new TreeMap<>();
        for (Object segment : (Collection<?>) (Object) hooks.segments.invokeExact(log)) {
            segments.put((long) hooks.baseOffset.invokeExact(segment), segment);
        }
        return segments;
    }

    /**
     * Moves a scan back to the previous entry of the offset index, and returns the headers in between, newest first. A segment can
     * only be read forward, from its start or from such an entry.
     */
    private Deque<Header> readPrevious(Scan scan, long baseOffset, Object segment) throws Throwable {
        Object index = (Object) hooks.indexOf.invokeExact(segment);
        int start = (int) hooks.position.invokeExact((Object) hooks.lookup.invokeExact(index, scan.offset - 1));
        int segmentSize = (int) hooks.segmentSize.invokeExact(segment);
        Object records = (Object) hooks.recordsOf.invokeExact(segment);

        Deque<Header> headers = new ArrayDeque<>();
        int position = start;
        long nextOffset = baseOffset;
        while (position < segmentSize && nextOffset < scan.offset && scan.remainingHeaders > 0) {
            scan.remainingHeaders--;
            ByteBuffer bytes = ByteBuffer.allocate(RecordBatches.HEADER_SIZE);
            hooks.readInto.invokeExact(records, (Object) bytes, position);
            Header header = RecordBatches.header(bytes);
            headers.addFirst(header);
            position += header.size();
            nextOffset = header.lastOffset() + 1;
        }
        // Compaction can remove a segment's first batches, or all of them.
        scan.offset = start == 0 || headers.isEmpty() ? baseOffset : headers.getLast().baseOffset();
        return headers;
    }

    /**
     * Adds a batch to its producer's entry, if it directly precedes the entry's oldest batch. Any other batch could date from before
     * an expiration of the entry, and have the sequence numbers of a future batch, which Kafka would then discard as a duplicate.
     */
    private void remember(Object producers, Header batch) throws Throwable {
        Object entry = incompleteEntry(producers, batch);
        if (entry == null) {
            return;
        }
        boolean isEarlierInLog = batch.lastOffset() < (long) hooks.firstOffset.invokeExact(entry);
        if (isEarlierInLog && batch.nextSequence() == (int) hooks.firstSequence.invokeExact(entry)) {
            Object metadata = (Object) hooks.newBatch.invokeExact(batch.lastSequence(), batch.lastOffset(), batch.lastOffsetDelta(),
                    batch.maxTimestamp());
            batchesOf(entry).addFirst(metadata);
        }
    }

    @SuppressWarnings("unchecked")
    private Deque<Object> batchesOf(Object entry) throws Throwable {
        return (Deque<Object>) (Object) hooks.batches.invokeExact(entry);
    }
}
