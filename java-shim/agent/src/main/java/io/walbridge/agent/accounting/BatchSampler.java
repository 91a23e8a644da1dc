// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.accounting;

import io.walbridge.agent.accounting.TrafficTable.Counter;
import io.walbridge.agent.broker.BrokerHooks;
import io.walbridge.agent.broker.RecordBatches;
import io.walbridge.agent.hook.HookCallException;
import org.apache.kafka.common.network.ClientInformation;

import java.io.Closeable;
import java.nio.ByteBuffer;
import java.util.Arrays;
import java.util.Iterator;
import java.util.concurrent.ArrayBlockingQueue;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicLong;

/**
 * Measures how many produced bytes lack a key, and how well they would compress. It is active only for a minute after a
 * query, and then inspects at most 20 batches per second, on its own thread. It keeps nothing but byte counts.
 */
final class BatchSampler {
    private static final long ACTIVE_NANOS = TimeUnit.MINUTES.toNanos(1);
    private static final long INTERVAL_NANOS = TimeUnit.MILLISECONDS.toNanos(50);
    /** Keeps the busiest entries from taking all samples. */
    private static final long ENTRY_INTERVAL_NANOS = TimeUnit.SECONDS.toNanos(1);
    private static final int MAX_BATCH_BYTES = 2 << 20;
    private static final int MAX_RECORDS = 32;

    // The record batch format.
    private static final int ATTRIBUTES = 21;
    private static final int CODEC_MASK = 7;
    private static final int HEADER_BYTES = 61;

    private record Sample(TrafficTable.Entry entry, ByteBuffer batch) {}

    private final BrokerHooks broker;
    private final AccountingHooks hooks;
    private final BlockingQueue<Sample> queue = new ArrayBlockingQueue<>(1);
    private final AtomicLong nextAt = new AtomicLong(System.nanoTime());
    private volatile long activeUntil = System.nanoTime();

    BatchSampler(BrokerHooks broker, AccountingHooks hooks) {
        this.broker = broker;
        this.hooks = hooks;
    }

    void activate() {
        activeUntil = System.nanoTime() + ACTIVE_NANOS;
    }

    /** Copies the first batch of a MemoryRecords if a sample is due. It does not block. */
    void offer(TrafficTable.Entry entry, Object records, ClientInformation client) throws Throwable {
        long now = System.nanoTime();
        long due = nextAt.get();
        if (now - activeUntil >= 0 || now - due < 0 || entry.sampledAt != 0 && now - entry.sampledAt < ENTRY_INTERVAL_NANOS
                || !nextAt.compareAndSet(due, now + INTERVAL_NANOS)) {
            return;
        }
        entry.sampledAt = now;
        entry.software = TrafficTable.truncate(client.softwareName() + " " + client.softwareVersion());
        ByteBuffer batch = RecordBatches.first((ByteBuffer) (Object) hooks.buffer.invokeExact(records));
        if (batch != null && batch.remaining() <= MAX_BATCH_BYTES) {
            queue.offer(new Sample(entry, ByteBuffer.allocate(batch.remaining()).put(batch).flip()));
        }
    }

    /** Inspects the next sample, if one arrives in time. */
    void inspectNext(long timeoutNanos) throws InterruptedException {
        Sample sample = queue.poll(timeoutNanos, TimeUnit.NANOSECONDS);
        if (sample != null) {
            long bytes = sample.batch.remaining();
            long unkeyed = (long) (bytes * HookCallException.call(() -> unkeyedRatio(sample.batch)));
            long compressible = compressibleBytes(sample.batch);
            sample.entry.add(Counter.SAMPLED_BYTES, bytes);
            sample.entry.add(Counter.UNKEYED_BYTES, unkeyed);
            sample.entry.add(Counter.COMPRESSIBLE_BYTES, compressible);
        }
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

    private long compressibleBytes(ByteBuffer batch) {
        if ((batch.getShort(ATTRIBUTES) & CODEC_MASK) != 0) {
            return 0;
        }
        byte[] records = Arrays.copyOfRange(batch.array(), HEADER_BYTES, batch.limit());
        try {
            return Math.max(0, records.length - HookCallException.call(() -> (byte[]) hooks.compress.invoke(records)).length);
        } catch (LinkageError e) {
            return 0; // The broker cannot load zstd's native library, so it would reject such batches.
        }
    }
}
