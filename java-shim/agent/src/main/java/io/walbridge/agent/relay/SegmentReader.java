// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.relay;

import io.walbridge.agent.worker.Threads;
import org.apache.kafka.server.log.remote.storage.RemoteWalLogSegmentMetadata;
import org.apache.kafka.server.log.remote.storage.RemoteWalStorageManager;

import java.nio.ByteBuffer;
import java.util.List;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Future;
import java.util.concurrent.SynchronousQueue;
import java.util.concurrent.ThreadPoolExecutor;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import java.util.function.Supplier;

/**
 * Fetches segments from the storage manager, with a deadline. The call runs on another thread, which can be interrupted
 * or abandoned; interrupting a replica fetcher would close its log files. Thread-safe.
 */
final class SegmentReader implements AutoCloseable {
    private static final int MAX_THREADS = 256;
    private static final long POLL_MS = 50;

    private final Supplier<RemoteWalStorageManager> manager;
    private final Storage storage;
    private final ExecutorService threads = new ThreadPoolExecutor(0, MAX_THREADS, 1, TimeUnit.MINUTES,
            new SynchronousQueue<>(), Threads.factory("walbridge-relay-fetch-", getClass().getClassLoader()));

    SegmentReader(Supplier<RemoteWalStorageManager> manager, Storage storage) {
        this.manager = manager;
        this.storage = storage;
    }

    /** Returns the segments' record batches, concatenated. */
    ByteBuffer read(List<RemoteWalLogSegmentMetadata> segments)
            throws ExecutionException, InterruptedException, TimeoutException {
        RemoteWalStorageManager current = manager.get();
        Future<ByteBuffer> result = threads.submit(() -> {
            Thread.currentThread().setContextClassLoader(current.getClass().getClassLoader());
            return current.fetchLogSegments(segments);
        });
        long bytes = segments.stream().mapToLong(segment -> segment.endFilePosition() - segment.startFilePosition() + 1).sum();
        try {
            return await(result, storage.fetchTimeout(bytes).toMillis());
        } finally {
            result.cancel(true);
        }
    }

    /** Counts polls instead of time, so that a pause of this JVM is not mistaken for one of the storage. */
    private ByteBuffer await(Future<ByteBuffer> result, long timeoutMs)
            throws ExecutionException, InterruptedException, TimeoutException {
        long heartbeat = storage.lastHeartbeat();
        long silentMs = 0;
        for (long waitedMs = 0; waitedMs < timeoutMs; waitedMs += POLL_MS) {
            try {
                return result.get(POLL_MS, TimeUnit.MILLISECONDS);
            } catch (TimeoutException e) {
                long previous = heartbeat;
                heartbeat = storage.lastHeartbeat();
                silentMs = heartbeat == previous ? silentMs + POLL_MS : 0;
                if (silentMs >= Storage.HEARTBEAT_TIMEOUT.toMillis()) {
                    storage.markSilent();
                    throw new TimeoutException("the daemon missed its heartbeat");
                }
            }
        }
        throw new TimeoutException("the fetch took more than " + timeoutMs + " ms");
    }

    @Override
    public void close() {
        threads.shutdownNow();
    }
}
