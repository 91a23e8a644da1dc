// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.pipelining;

import io.walbridge.agent.broker.RecordBatches.Header;

import java.util.ArrayList;
import java.util.List;

/**
 * The headers of a leader's last batches. They are read when a lookup first needs them, and all producers share them. No client can
 * therefore make the broker read the same batches again and again, or use up the lookup of another client. Not thread-safe.
 */
final class RecentBatches {
    /** How far a lookup reaches back from the log's end. */
    static final int MAX_BATCHES = 20_000;

    final int leaderEpoch;
    /** The batches below endOffset, newest first and without a gap. */
    private final List<Header> headers = new ArrayList<>();
    private long endOffset;
    /** Whether the log has no readable batch before those in headers. */
    private boolean isAtLogStart;

    /** Reads a log backward. */
    interface Reader {
        /** Returns some of the batches that directly precede an offset, newest first. Returns none at the log's start, or after an error. */
        List<Header> readBelow(long offset);
    }

    RecentBatches(int leaderEpoch, long logEndOffset) {
        this.leaderEpoch = leaderEpoch;
        endOffset = logEndOffset;
    }

    /**
     * Returns the batch that a retry repeats, or null.
     *
     * <p>Sequence numbers repeat after a new producer epoch, after a wrap, and if a producer starts again after its entry has expired.
     * Kafka would discard a new batch that is mistaken for a retry. The search therefore follows the producer's batches backward
     * only while their sequence numbers are consecutive, and only until it reaches those of the retry.
     *
     * @param retry its base offset is the log's end offset
     */
    Header findOriginal(Header retry, Reader log) {
        readNewer(retry.baseOffset(), log);
        Header successor = null;
        for (int i = 0; i < headers.size() || readOlder(log); i++) {
            Header batch = headers.get(i);
            if (batch.producerId() != retry.producerId() || !batch.hasSequence()) {
                continue;
            }
            boolean isConsecutive = successor == null || batch.nextSequence() == successor.baseSequence();
            if (!isConsecutive || batch.producerEpoch() != retry.producerEpoch()) {
                return null;
            }
            if (!retry.precedes(batch.baseSequence())) {
                boolean isSame = batch.baseSequence() == retry.baseSequence() && batch.lastSequence() == retry.lastSequence();
                return isSame ? batch : null;
            }
            successor = batch;
        }
        return null;
    }

    /** Adds the batches that were appended since the previous lookup. If it cannot read all of them, it drops the older ones. */
    private void readNewer(long logEndOffset, Reader log) {
        List<Header> newer = new ArrayList<>();
        long offset = logEndOffset;
        while (offset > endOffset && newer.size() < MAX_BATCHES) {
            List<Header> read = log.readBelow(offset);
            if (read.isEmpty()) {
                headers.clear();
                isAtLogStart = true;
                break;
            }
            offset = read.get(read.size() - 1).baseOffset();
            read.stream().filter(batch -> batch.baseOffset() >= endOffset).forEach(newer::add);
        }
        endOffset = logEndOffset;
        headers.addAll(0, newer);
        trim();
    }

    /** Adds at least one older batch, or returns false. */
    private boolean readOlder(Reader log) {
        if (isAtLogStart || headers.size() == MAX_BATCHES) {
            return false;
        }
        long startOffset = headers.isEmpty() ? endOffset : headers.get(headers.size() - 1).baseOffset();
        List<Header> older = log.readBelow(startOffset);
        isAtLogStart = older.isEmpty();
        headers.addAll(older);
        trim();
        return !isAtLogStart;
    }

    private void trim() {
        if (headers.size() > MAX_BATCHES) {
            headers.subList(MAX_BATCHES, headers.size()).clear();
        }
    }
}
