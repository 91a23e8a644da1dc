// SPDX-License-Identifier: Apache-2.0
package io.walbridge.simulator.storage;

import io.walbridge.simulator.runtime.Clocks;
import io.walbridge.simulator.runtime.Entropy;
import org.apache.kafka.server.log.remote.storage.RemoteLogSegmentState;
import org.apache.kafka.server.log.remote.storage.RemoteStorageException;
import org.apache.kafka.server.log.remote.storage.RemoteWalCombinedLogSegmentMetadata;
import org.apache.kafka.server.log.remote.storage.RemoteWalCombinedLogSegmentMetadata.RemoteLogSegmentMetadataEntry;
import org.apache.kafka.server.log.remote.storage.RemoteWalCombinedLogSegmentMetadataUpdate;
import org.apache.kafka.server.log.remote.storage.RemoteWalLogSegmentMetadata;
import org.apache.kafka.server.log.remote.storage.RemoteWalStorageManager;

import java.io.ByteArrayInputStream;
import java.io.IOException;
import java.io.InputStream;
import java.nio.ByteBuffer;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Executor;
import java.util.concurrent.Future;
import java.util.concurrent.FutureTask;

/** A RemoteWalStorageManager on the {@link ObjectStorage}. It uses raw types, because Kafka 4.3 moved the class Records. */
@SuppressWarnings({"rawtypes", "unchecked"})
public class SimulatedStorageManager implements RemoteWalStorageManager {
    /** The last bytes of a record batch's base offset and of its leader epoch. */
    private static final int[] UNCHECKED_POSITIONS = {7, 15};

    final ObjectStorage storage = ObjectStorage.current();
    final StorageHost host = storage.localHost();
    private int brokerId;

    @Override
    public void configure(Map<String, ?> configs) {
        brokerId = (Integer) configs.get("broker.id");
    }

    @Override
    public RemoteWalCombinedLogSegmentMetadataUpdate copyLogSegmentData(RemoteWalCombinedLogSegmentMetadata combined,
            List records) throws RemoteStorageException {
        List<RemoteLogSegmentMetadataEntry> entries = new ArrayList<>();
        int size = 0;
        long bytesForReaders = 0;
        for (RemoteLogSegmentMetadataEntry entry : combined.remoteLogSegmentMetadataEntries()) {
            int start = size;
            size += KafkaRecords.sizeOf(records.get(entries.size()));
            bytesForReaders += (long) (size - start) * combined.readers().get(entries.size()).size();
            entries.add(new RemoteLogSegmentMetadataEntry(entry.remoteLogSegmentId(), start, size - 1));
        }
        ByteBuffer object = ByteBuffer.allocate(size);
        for (Object section : records) {
            try {
                KafkaRecords.copy(section, object);
            } catch (IOException e) {
                throw new RemoteStorageException("cannot read the records", e);
            }
        }
        host.recordTransfer(StorageHost.Operation.WRITE, bytesForReaders); // A request that fails can be billed too.
        perform(StorageHost.Operation.WRITE, size);
        storage.put(combined.combinedSegmentId(), object.array());
        return new RemoteWalCombinedLogSegmentMetadataUpdate(combined.combinedSegmentId(), entries, Optional.empty(),
                RemoteLogSegmentState.COPY_SEGMENT_FINISHED, brokerId, Clocks.currentTimeMillis());
    }

    /** Reads all segments in the time of one request, as the daemon does by reading in parallel. */
    @Override
    public Future<ByteBuffer> fetchLogSegments(List<RemoteWalLogSegmentMetadata> segments, Executor executor) {
        FutureTask<ByteBuffer> task = new FutureTask<>(() -> read(segments));
        executor.execute(task);
        return task;
    }

    private ByteBuffer read(List<RemoteWalLogSegmentMetadata> segments)
            throws ExecutionException, InterruptedException, RemoteStorageException {
        ByteBuffer batches = RemoteWalStorageManager.super.fetchLogSegments(segments, Runnable::run).get();
        if (segments.isEmpty()) {
            return batches;
        }
        StorageHost.ReadCounts counts = host.readCounts();
        try {
            perform(StorageHost.Operation.READ, batches.remaining());
        } catch (RemoteStorageException e) {
            if (!Thread.currentThread().isInterrupted()) {
                counts.failures++;
            }
            throw e;
        }
        if (host.bucket(StorageHost.Operation.READ) == StorageHost.BucketState.CORRUPTING) {
            int position = UNCHECKED_POSITIONS[(int) Entropy.nextLong(UNCHECKED_POSITIONS.length)];
            batches.put(position, (byte) (batches.get(position) ^ 1));
            counts.failures++;
        } else {
            counts.intactBytes += batches.remaining();
            host.recordTransfer(StorageHost.Operation.READ, batches.remaining());
        }
        return batches;
    }

    @Override
    public InputStream fetchLogSegment(RemoteWalLogSegmentMetadata segment, int start, int end) throws RemoteStorageException {
        byte[] object = storage.get(segment.combinedSegmentId().orElseThrow());
        return new ByteArrayInputStream(object, (int) segment.startFilePosition() + start, end - start + 1);
    }

    private void perform(StorageHost.Operation operation, int bytes) throws RemoteStorageException {
        try {
            host.perform(operation, bytes);
        } catch (InterruptedException e) {
            Thread.currentThread().interrupt();
            throw new RemoteStorageException("interrupted", e);
        }
    }

    @Override
    public void close() {}
}
