// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.accounting;

import io.walbridge.agent.broker.BrokerHooks;
import io.walbridge.agent.hook.HookCallException;
import io.walbridge.agent.ledger.Counter;
import io.walbridge.agent.ledger.Entry;

import java.io.Closeable;
import java.nio.ByteBuffer;
import java.util.Arrays;
import java.util.Iterator;
import java.util.concurrent.ArrayBlockingQueue;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicLong;
import java.util.concurrent.atomic.AtomicLongArray;
import java.util.zip.Deflater;

/**
 * Measures how many produced bytes lack a key, and how well they would compress. It is active only for a minute after a query for the
 * account. Request handlers then copy at most 20 batches per second, and the accounting's thread inspects the copies. It keeps nothing
 * but byte counts.
 */
final class BatchSampler {
    private static final long ACTIVE_NANOS = TimeUnit.MINUTES.toNanos(1);
    /** The minimum time between any two samples. */
    private static final long INTERVAL_NANOS = TimeUnit.MILLISECONDS.toNanos(50);
    /** The minimum time between two samples of a ledger entry. It keeps the busiest entries from taking all samples. */
    private static final long ENTRY_INTERVAL_NANOS = TimeUnit.SECONDS.toNanos(1);
    /** The minimum time between two samples of a topic. It keeps a topic with many producers from taking all samples. */
    private static final long TOPIC_INTERVAL_NANOS = TimeUnit.MILLISECONDS.toNanos(200);
    /** Topics are hashed to this many slots, and the topics of a slot share their interval. */
    private static final int TOPIC_SLOTS = 256;
    /** Larger batches are not sampled, which limits the copy that a request handler makes. */
    private static final int MAX_BATCH_BYTES = 2 << 20;
    /** Only this many records at the start of a batch are checked for a key. */
    private static final int MAX_RECORDS = 32;

    /** Gzip is about ten times slower than zstd, so only this much of a batch is compressed. That is twice gzip's window. */
    private static final int MAX_GZIP_BYTES = 64 << 10;
    /** The header and the trailer around the deflated data (RFC 1952). */
    private static final int GZIP_FRAME_BYTES = 18;

    /** The position of the attributes in a record batch. */
    private static final int ATTRIBUTES_POSITION = 21;
    /** The bits of the attributes that name the compression codec. They are 0 in an uncompressed batch. */
    private static final int CODEC_MASK = 7;
    private static final int BATCH_HEADER_BYTES = 61;

    /** A copy of a record batch, and the ledger entry of its producer. */
    private record Sample(Entry entry, ByteBuffer batch) {}

    private final BrokerHooks broker;
    private final AccountingHooks hooks;
    private final Runnable wakeInspector;
    /** The sample that is waiting for its inspection. A further sample is dropped meanwhile. */
    private final BlockingQueue<Sample> pending = new ArrayBlockingQueue<>(1);
    private final AtomicLong nextSampleAt = new AtomicLong(System.nanoTime());
    /** When each topic slot was last sampled, or 0 if it never was. */
    private final AtomicLongArray topicSampledAt = new AtomicLongArray(TOPIC_SLOTS);
    private volatile long activeUntil = System.nanoTime();

    /** @param wakeInspector makes another thread call {@link #inspectPending} */
    BatchSampler(BrokerHooks broker, AccountingHooks hooks, Runnable wakeInspector) {
        this.broker = broker;
        this.hooks = hooks;
        this.wakeInspector = wakeInspector;
    }

    /** Starts or extends the minute of sampling. Thread-safe. */
    void activate() {
        activeUntil = System.nanoTime() + ACTIVE_NANOS;
    }

    /** Copies a record batch if a sample is due. It is thread-safe, and does not block. */
    void offer(Entry entry, String topic, ByteBuffer batch) {
        long now = System.nanoTime();
        long dueAt = nextSampleAt.get();
        boolean isActive = now - activeUntil < 0;
        boolean isDue = now - dueAt >= 0;
        if (!isActive || !isDue || batch.remaining() > MAX_BATCH_BYTES) {
            return;
        }
        int topicSlot = Math.floorMod(topic.hashCode(), TOPIC_SLOTS);
        if (isRecent(entry.sampledAt, now, ENTRY_INTERVAL_NANOS) || isRecent(topicSampledAt.get(topicSlot), now, TOPIC_INTERVAL_NANOS)) {
            return;
        }
        if (!nextSampleAt.compareAndSet(dueAt, now + INTERVAL_NANOS)) {
            return; // Another thread has taken this sample.
        }
        entry.sampledAt = now;
        topicSampledAt.set(topicSlot, now);
        ByteBuffer copy = ByteBuffer.allocate(batch.remaining()).put(batch).flip();
        pending.offer(new Sample(entry, copy));
        wakeInspector.run();
    }

    private static boolean isRecent(long sampledAt, long now, long intervalNanos) {
        return sampledAt != 0 && now - sampledAt < intervalNanos;
    }

    /** Inspects the waiting sample, if there is one, and adds the results to its entry. Only the accounting's thread calls it. */
    void inspectPending() {
        Sample sample = pending.poll();
        if (sample == null) {
            return;
        }
        ByteBuffer batch = sample.batch;
        long batchBytes = batch.remaining();
        double unkeyedShare = HookCallException.call(() -> unkeyedShare(batch));
        boolean isUncompressed = (batch.getShort(ATTRIBUTES_POSITION) & CODEC_MASK) == 0;
        if (isUncompressed) {
            byte[] records = Arrays.copyOfRange(batch.array(), BATCH_HEADER_BYTES, batch.limit());
            sample.entry.add(Counter.COMPRESSIBLE_BYTES, savedByZstd(records));
            sample.entry.add(Counter.GZIP_COMPRESSIBLE_BYTES, savedByGzip(records));
        }
        sample.entry.add(Counter.SAMPLED_BYTES, batchBytes);
        sample.entry.add(Counter.UNKEYED_BYTES, (long) (batchBytes * unkeyedShare));
    }

    /** Returns the fraction of the batch's first records that have no key. */
    private double unkeyedShare(ByteBuffer batch) throws Throwable {
        Object memoryRecords = (Object) broker.readableRecords.invokeExact((Object) batch.duplicate());
        Iterable<?> batches = (Iterable<?>) (Object) hooks.batches.invokeExact(memoryRecords);
        Object recordBatch = batches.iterator().next();
        Object bufferSupplier = (Object) hooks.noBuffers.invokeExact();
        int inspected = 0;
        int unkeyed = 0;
        // Kafka's iterator skips the keys and values, and is also a Closeable.
        try (Closeable closeable = (Closeable) (Object) hooks.recordHeaders.invokeExact(recordBatch, bufferSupplier)) {
            Iterator<?> records = (Iterator<?>) closeable;
            while (inspected < MAX_RECORDS && records.hasNext()) {
                boolean hasKey = (boolean) hooks.hasKey.invokeExact((Object) records.next());
                inspected++;
                if (!hasKey) {
                    unkeyed++;
                }
            }
        }
        return inspected == 0 ? 0 : (double) unkeyed / inspected;
    }

    /** Returns the bytes that gzip would save. It compresses the start of the records, and assumes the same ratio for the rest. */
    static long savedByGzip(byte[] records) {
        int sampleBytes = Math.min(records.length, MAX_GZIP_BYTES);
        if (sampleBytes == 0) {
            return 0;
        }
        long deflatedBytes = deflatedSize(records, sampleBytes) * records.length / sampleBytes;
        long gzipBytes = deflatedBytes + GZIP_FRAME_BYTES;
        return Math.max(0, records.length - gzipBytes);
    }

    /** Returns the deflated size of the first bytes of an array, without any header. */
    private static long deflatedSize(byte[] bytes, int length) {
        Deflater deflater = new Deflater(Deflater.DEFAULT_COMPRESSION, /* nowrap= */ true);
        try {
            deflater.setInput(bytes, 0, length);
            deflater.finish();
            byte[] discarded = new byte[4096];
            while (!deflater.finished()) {
                deflater.deflate(discarded);
            }
            return deflater.getBytesWritten();
        } finally {
            deflater.end();
        }
    }

    /** Returns the bytes that zstd would save. */
    private long savedByZstd(byte[] records) {
        try {
            byte[] compressed = HookCallException.call(() -> (byte[]) hooks.compress.invoke(records));
            return Math.max(0, records.length - compressed.length);
        } catch (LinkageError e) {
            return 0; // The broker cannot load zstd's native library, so it would reject batches that use zstd.
        }
    }
}
