// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.upload;

import org.apache.kafka.common.record.Records;
import org.apache.kafka.server.log.remote.storage.RemoteLogSegmentMetadata.CustomMetadata;
import org.apache.kafka.server.log.remote.storage.RemoteLogSegmentState;
import org.apache.kafka.server.log.remote.storage.RemoteResourceNotFoundException;
import org.apache.kafka.server.log.remote.storage.RemoteStorageException;
import org.apache.kafka.server.log.remote.storage.RemoteWalCombinedLogSegmentMetadata;
import org.apache.kafka.server.log.remote.storage.RemoteWalCombinedLogSegmentMetadata.RemoteLogSegmentMetadataEntry;
import org.apache.kafka.server.log.remote.storage.RemoteWalCombinedLogSegmentMetadataUpdate;
import org.apache.kafka.server.log.remote.storage.RemoteWalLogSegmentMetadata;
import org.apache.kafka.server.log.remote.storage.RemoteWalRejectedException;
import org.apache.kafka.server.log.remote.storage.RemoteWalStorageManager;

import java.io.ByteArrayInputStream;
import java.io.InputStream;
import java.nio.ByteBuffer;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.ConcurrentLinkedQueue;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.ThreadLocalRandom;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.function.Predicate;
import java.util.function.Supplier;

/** In-memory storage that can be slow, fail before or after storing, and return invalid responses. */
public class FakeStorage implements RemoteWalStorageManager {
    public record Stored(RemoteWalLogSegmentMetadata metadata, byte[] bytes) {}

    public final ConcurrentLinkedQueue<Stored> stored = new ConcurrentLinkedQueue<>();
    public final AtomicInteger largestCopy = new AtomicInteger();
    public final AtomicInteger fetches = new AtomicInteger();
    /** The percentage of uploads that fail. */
    public volatile int failures;
    public volatile int maxDelayMs;
    public volatile boolean down;
    public volatile Predicate<RemoteWalLogSegmentMetadata> rejected = segment -> false;
    /** The sections that are rejected, like a corrupt batch. */
    public volatile Predicate<RemoteWalLogSegmentMetadata> invalid = segment -> false;
    /** The uploads for which nobody waits are held until this latch is open. */
    public volatile CountDownLatch backgroundWrite = new CountDownLatch(0);
    /** If set, every upload throws this error. */
    public volatile Supplier<Error> error;
    public volatile boolean closed;

    @Override
    public RemoteWalCombinedLogSegmentMetadataUpdate copyLogSegmentData(
            RemoteWalCombinedLogSegmentMetadata combined, List<Records> recordsList,
            List<RemoteWalLogSegmentMetadata> segments) throws RemoteStorageException {
        delay(combined);
        if (segments.stream().anyMatch(invalid)) {
            throw new RemoteWalRejectedException("invalid", "corrupt batch", null);
        }
        Supplier<Error> thrown = error;
        if (thrown != null) {
            throw thrown.get();
        }
        if (down || segments.stream().anyMatch(rejected)) {
            throw new RemoteStorageException("down");
        }
        boolean fails = ThreadLocalRandom.current().nextInt(100) < failures;
        int kind = fails ? ThreadLocalRandom.current().nextInt(4) : -1;
        if (kind == 0) {
            throw new RemoteStorageException("failed before it was stored");
        }
        byte[] extent = {1};
        List<RemoteLogSegmentMetadataEntry> entries = store(combined, recordsList, segments);
        return switch (kind) {
            case 1 -> throw new IllegalStateException("failed after it was stored");
            case 2 -> null;
            case 3 -> update(combined, List.of(new RemoteLogSegmentMetadataEntry(
                    entries.get(0).remoteLogSegmentId(), 0, 0)), extent);
            default -> update(combined, entries, extent);
        };
    }

    private List<RemoteLogSegmentMetadataEntry> store(RemoteWalCombinedLogSegmentMetadata combined, List<?> records,
                                                      List<RemoteWalLogSegmentMetadata> segments) {
        List<RemoteLogSegmentMetadataEntry> entries = new ArrayList<>();
        int position = 0;
        for (int i = 0; i < segments.size(); i++) {
            ByteBuffer from = ((ByteBuffer) records.get(i)).duplicate();
            byte[] bytes = new byte[from.remaining()];
            from.get(bytes);
            stored.add(new Stored(segments.get(i), bytes));
            entries.add(new RemoteLogSegmentMetadataEntry(
                    combined.remoteLogSegmentMetadataEntries().get(i).remoteLogSegmentId(), position,
                    position + bytes.length - 1));
            position += bytes.length;
        }
        largestCopy.accumulateAndGet(position, Math::max);
        return entries;
    }

    private static RemoteWalCombinedLogSegmentMetadataUpdate update(RemoteWalCombinedLogSegmentMetadata combined,
                                                                    List<RemoteLogSegmentMetadataEntry> entries,
                                                                    byte[] extent) {
        return new RemoteWalCombinedLogSegmentMetadataUpdate(combined.combinedSegmentId(), entries,
                Optional.of(new CustomMetadata(extent)), RemoteLogSegmentState.COPY_SEGMENT_FINISHED, 1,
                System.currentTimeMillis());
    }

    private void delay(RemoteWalCombinedLogSegmentMetadata combined) throws RemoteStorageException {
        try {
            if (combined.isBackground()) {
                backgroundWrite.await();
            }
            if (maxDelayMs > 0) {
                Thread.sleep(ThreadLocalRandom.current().nextInt(maxDelayMs + 1));
            }
        } catch (InterruptedException e) {
            Thread.currentThread().interrupt();
            throw new RemoteStorageException("interrupted", e);
        }
    }

    @Override
    public RemoteWalCombinedLogSegmentMetadataUpdate copyLogSegmentData(
            RemoteWalCombinedLogSegmentMetadata combined, List<Records> recordsList) {
        throw new AssertionError("the agent must use the overload with segment metadata");
    }

    @Override
    public InputStream fetchLogSegment(RemoteWalLogSegmentMetadata segment, int from, int to)
            throws RemoteStorageException {
        if (down) {
            throw new RemoteStorageException("down");
        }
        fetches.incrementAndGet();
        return stored.stream().filter(section -> section.metadata().remoteLogSegmentId().equals(
                segment.remoteLogSegmentId())).findAny().map(section -> new ByteArrayInputStream(section.bytes()))
                .orElseThrow(() -> new RemoteResourceNotFoundException(segment.remoteLogSegmentId() + " is gone"));
    }

    @Override
    public void configure(Map<String, ?> configs) {}

    @Override
    public void close() {
        closed = true;
    }
}
