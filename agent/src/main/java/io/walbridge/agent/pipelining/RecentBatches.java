// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.pipelining;

import io.walbridge.agent.broker.RecordBatches.Header;

import java.util.List;
import java.util.NavigableMap;
import java.util.TreeMap;

/**
 * The headers of a leader's last batches. They are read when a lookup first needs them, and all producers share them. No client can
 * therefore make the broker read the same batches again and again, or use up the lookup of another client. Not thread-safe.
 */
final class RecentBatches {
    /** How far a lookup reaches back from the log's end. */
    static final int MAX_BATCHES = 20_000;

    final int leaderEpoch;
    /** No lookup may read before this time, which is a value of the lookup's clock. */
    long pausedUntil;
    /** Maps an offset to the batch that directly precedes it. The batches that no lookup has reached are missing. */
    private final NavigableMap<Long, Header> precedingBatches = new TreeMap<>();
    /** The log has no readable batch below this offset. */
    private long startOffset;

    /** Reads a log backward. */
    interface Reader {
        /**
         * Returns some of the batches that directly precede an offset, newest first. Returns none at the log's start, or after an error.
         *
         * @throws org.apache.kafka.common.errors.TimeoutException if the lookup has used up its time
         */
        List<Header> readBelow(long offset);
    }

    RecentBatches(int leaderEpoch, long now) {
        this.leaderEpoch = leaderEpoch;
        pausedUntil = now;
    }

    /**
     * Returns the batch that has the sequence numbers of a retry, or null. If the reader throws, the headers that it has returned
     * are kept for the next lookup.
     *
     * <p>Sequence numbers repeat after a new producer epoch, after a wrap, and if a producer starts again after its entry has expired.
     * The search therefore follows the producer's batches backward only while their sequence numbers are consecutive, and only until
     * it reaches those of the retry.
     *
     * @param retry its base offset is the log's end offset
     */
    Header findBySequence(Header retry, Reader log) {
        Header successor = null;
        long offset = retry.baseOffset();
        for (int i = 0; i < MAX_BATCHES; i++) {
            Header batch = batchBefore(offset, log);
            if (batch == null) {
                return null;
            }
            offset = batch.baseOffset();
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

    /** Returns the batch that directly precedes an offset, or null. It reads the log only if that batch is not cached. */
    private Header batchBefore(long offset, Reader log) {
        Header cached = precedingBatches.get(offset);
        if (cached != null || offset <= startOffset) {
            return cached;
        }
        List<Header> batches = log.readBelow(offset);
        if (batches.isEmpty()) {
            startOffset = offset;
            return null;
        }
        long nextOffset = offset;
        for (Header batch : batches) {
            precedingBatches.put(nextOffset, batch);
            nextOffset = batch.baseOffset();
        }
        while (precedingBatches.size() > MAX_BATCHES) {
            precedingBatches.pollFirstEntry();
        }
        return batches.get(0);
    }
}
