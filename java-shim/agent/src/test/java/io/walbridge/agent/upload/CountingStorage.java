// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.upload;

import org.apache.kafka.common.config.ConfigException;
import org.apache.kafka.common.record.Records;
import org.apache.kafka.server.log.remote.storage.RemoteStorageException;
import org.apache.kafka.server.log.remote.storage.RemoteWalCombinedLogSegmentMetadata;
import org.apache.kafka.server.log.remote.storage.RemoteWalCombinedLogSegmentMetadataUpdate;
import org.apache.kafka.server.log.remote.storage.RemoteWalLogSegmentMetadata;
import org.apache.kafka.server.log.remote.storage.RemoteWalStorageManager;

import java.io.InputStream;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.atomic.AtomicInteger;

/** A FakeStorage that is instantiated by class name. The counters cover all instances. */
public final class CountingStorage implements RemoteWalStorageManager {
    private static final AtomicInteger CREATED = new AtomicInteger();
    private static final AtomicInteger CLOSED = new AtomicInteger();
    private static final AtomicInteger WAITING = new AtomicInteger();
    private static volatile boolean failToConfigure;
    private static volatile CountDownLatch released = new CountDownLatch(0);

    private final FakeStorage storage = new FakeStorage();

    static void reset() {
        CREATED.set(0);
        CLOSED.set(0);
        WAITING.set(0);
    }

    static int created() {
        return CREATED.get();
    }

    static int closed() {
        return CLOSED.get();
    }

    static int waiting() {
        return WAITING.get();
    }

    static void failToConfigure(boolean fail) {
        failToConfigure = fail;
    }

    /** While hung, uploads and close block uninterruptibly. */
    static void setHung(boolean hung) {
        released.countDown();
        released = new CountDownLatch(hung ? 1 : 0);
    }

    @Override
    public void configure(Map<String, ?> configs) {
        CREATED.incrementAndGet();
        if (failToConfigure) {
            throw new ConfigException("injected failure");
        }
    }

    @Override
    public RemoteWalCombinedLogSegmentMetadataUpdate copyLogSegmentData(
            RemoteWalCombinedLogSegmentMetadata combined, List<Records> recordsList,
            List<RemoteWalLogSegmentMetadata> segments) throws RemoteStorageException {
        await();
        return storage.copyLogSegmentData(combined, recordsList, segments);
    }

    @Override
    public RemoteWalCombinedLogSegmentMetadataUpdate copyLogSegmentData(
            RemoteWalCombinedLogSegmentMetadata combined, List<Records> recordsList) {
        throw new AssertionError("the agent must use the overload with segment metadata");
    }

    @Override
    public InputStream fetchLogSegment(RemoteWalLogSegmentMetadata segment, int from, int to) {
        throw new AssertionError("the agent does not read");
    }

    @Override
    public void close() {
        await();
        CLOSED.incrementAndGet();
    }

    private static void await() {
        CountDownLatch latch = released;
        WAITING.incrementAndGet();
        boolean interrupted = false;
        while (true) {
            try {
                latch.await();
                break;
            } catch (InterruptedException e) {
                interrupted = true;
            }
        }
        if (interrupted) {
            Thread.currentThread().interrupt();
        }
    }
}
