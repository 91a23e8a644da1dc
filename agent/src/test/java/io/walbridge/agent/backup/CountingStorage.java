// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.backup;

import io.walbridge.agent.upload.FakeStorage;
import org.apache.kafka.common.config.ConfigException;
import org.apache.kafka.common.record.Records;
import org.apache.kafka.server.log.remote.storage.RemoteStorageException;
import org.apache.kafka.server.log.remote.storage.RemoteWalCombinedLogSegmentMetadata;
import org.apache.kafka.server.log.remote.storage.RemoteWalCombinedLogSegmentMetadataUpdate;
import org.apache.kafka.server.log.remote.storage.RemoteWalLogSegmentMetadata;

import java.io.InputStream;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.atomic.AtomicInteger;

/** A FakeStorage that is instantiated by class name. The counters cover all instances. */
public final class CountingStorage extends FakeStorage {
    static final AtomicInteger CREATED = new AtomicInteger();
    static final AtomicInteger CLOSED = new AtomicInteger();
    static final AtomicInteger UPLOADS = new AtomicInteger();
    static volatile boolean failToConfigure;
    /** Until this completes, uploads and close block uninterruptibly. */
    static volatile CompletableFuture<Void> released = CompletableFuture.completedFuture(null);

    static void reset() {
        CREATED.set(0);
        CLOSED.set(0);
        UPLOADS.set(0);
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
        UPLOADS.incrementAndGet();
        released.join();
        return super.copyLogSegmentData(combined, recordsList, segments);
    }

    @Override
    public InputStream fetchLogSegment(RemoteWalLogSegmentMetadata segment, int from, int to) {
        throw new AssertionError("the agent does not read");
    }

    @Override
    public void close() {
        released.join();
        CLOSED.incrementAndGet();
    }
}
