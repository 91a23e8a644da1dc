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
 * Measures how many produced bytes lack a key, and how well they would compress. It is active only for a minute after a
 * query, and then inspects at most 20 batches per second, on its own thread. It keeps nothing but byte counts.
 */
final class BatchSampler {
    private static final long ACTIVE_NANOS = TimeUnit.MINUTES.toNanos(1);
    private static final long INTERVAL_NANOS = TimeUnit.MILLISECONDS.toNanos(50);
    /** Keeps the busiest entries from taking all samples. */
    private static final long ENTRY_INTERVAL_NANOS = TimeUnit.SECONDS.toNanos(1);
    /** Keeps a topic with many producers from taking all samples. Topics with the same hash share the interval. */
    private static final long TOPIC_INTERVAL_NANOS = TimeUnit.MILLISECONDS.toNanos(200);
    private static final int TOPIC_SLOTS = 256;
    /** Gzip is about ten times slower than zstd, so only this much of a batch is compressed. Its window is 32 KiB. */
    private static final int MAX_GZIP_BYTES = 64 << 10;
    /** The header and the trailer around the deflated data (RFC 1952). */
    private static final int GZIP_FRAME_BYTES = 18;
    private static final int MAX_BATCH_BYTES = 2 << 20;
    private static final int MAX_RECORDS = 32;

    // The record batch format.
    private static final int ATTRIBUTES = 21;
    private static final int CODEC_MASK = 7;
    private static final int HEADER_BYTES = 61;

    private record Sample(Entry entry, ByteBuffer batch) {}

    private final BrokerHooks broker;
    private final AccountingHooks hooks;
    private final BlockingQueue<Sample> queue = new ArrayBlockingQueue<>(1);
    private final AtomicLong nextAt = new AtomicLong(System.nanoTime());
    private final AtomicLongArray topicSampledAt = new AtomicLongArray(TOPIC_SLOTS);
    private final Runnable wakeInspector;
    private volatile long activeUntil = System.nanoTime();

    /** @param wakeInspector makes another thread call {@link #inspectPending} */
    BatchSampler(BrokerHooks broker, AccountingHooks hooks, Runnable wakeInspector) {
        this.wakeInspector = wakeInspector;
        this.broker = broker;
        this.hooks = hooks;
    }

    void activate() {
        activeUntil = System.nanoTime() + ACTIVE_NANOS;
    }

    /** Copies a record batch if a sample is due. It does not block. */
    void offer(Entry entry, String topic, ByteBuffer batch) {
        long now = System.nanoTime();
        long due = nextAt.get();
        if (now - activeUntil >= 0 || now - due < 0 || batch.remaining() > MAX_BATCH_BYTES) {
            return;
        }
        int topicSlot = Math.floorMod(topic.hashCode(), TOPIC_SLOTS);
        if (isRecent(entry.sampledAt, now, ENTRY_INTERVAL_NANOS) || isRecent(topicSampledAt.get(topicSlot), now, TOPIC_INTERVAL_NANOS)
                || !nextAt.compareAndSet(due, now + INTERVAL_NANOS)) {
            return;
        }
        entry.sampledAt = now;
        topicSampledAt.set(topicSlot, now);
        queue.offer(new Sample(entry, ByteBuffer.allocate(batch.remaining()).put(batch).flip()));
        wakeInspector.run();
    }

    private static boolean isRecent(long sampledAt, long now, long intervalNanos) {
        return sampledAt != 0 && now - sampledAt < intervalNanos;
    }

    /** Inspects the waiting sample, if there is one. For one thread. */
    void inspectPending() {
        Sample sample = queue.poll();
        if (sample == null) {
            return;
        }
        long bytes = sample.batch.remaining();
        long unkeyed = (long) (bytes * HookCallException.call(() -> unkeyedRatio(sample.batch)));
        if ((sample.batch.getShort(ATTRIBUTES) & CODEC_MASK) == 0) {
            byte[] records = Arrays.copyOfRange(sample.batch.array(), HEADER_BYTES, sample.batch.limit());
            sample.entry.add(Counter.COMPRESSIBLE_BYTES, savedByZstd(records));
            sample.entry.add(Counter.GZIP_COMPRESSIBLE_BYTES, savedByGzip(records));
        }
        sample.entry.add(Counter.SAMPLED_BYTES, bytes);
        sample.entry.add(Counter.UNKEYED_BYTES, unkeyed);
    }

    private double unkeyedRatio(ByteBuffer batch) throws Throwable {
        Object records = (Object) broker.readableRecords.invokeExact((Object) batch.duplicate());
        Object first = ((Iterable<?>) (Object) hooks.batches.invokeExact(records)).iterator().next();
        int count = 0;
        int unkeyed = 0;
        try (Closeable open = (Closeable) (Object) hooks.recordHeaders.invokeExact(first, (Object) hooks.noBuffers.invokeExact())) {
            for (Iterator<?> each = (Iterator<?>) open; count < MAX_RECORDS && each.hasNext(); count++) {
                unkeyed += (boolean) hooks.hasKey.invokeExact((Object) each.next()) ? 0 : 1;
            }
        }
        return (double) unkeyed / Math.max(1, count);
    }

    static long savedByGzip(byte[] records) {
        int length = Math.min(records.length, MAX_GZIP_BYTES);
        Deflater deflater = new Deflater(Deflater.DEFAULT_COMPRESSION, true);
        try {
            deflater.setInput(records, 0, length);
            deflater.finish();
            byte[] discarded = new byte[4096];
            while (!deflater.finished()) {
                deflater.deflate(discarded);
            }
            long compressed = deflater.getBytesWritten() * records.length / Math.max(1, length) + GZIP_FRAME_BYTES;
            return Math.max(0, records.length - compressed);
        } finally {
            deflater.end();
        }
    }

    private long savedByZstd(byte[] records) {
        try {
            return Math.max(0, records.length - HookCallException.call(() -> (byte[]) hooks.compress.invoke(records)).length);
        } catch (LinkageError e) {
            return 0; // The broker cannot load zstd's native library, so it would reject such batches.
        }
    }
}
