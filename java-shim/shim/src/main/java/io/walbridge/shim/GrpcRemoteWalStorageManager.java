// SPDX-License-Identifier: Apache-2.0
package io.walbridge.shim;

import io.walbridge.proto.frame.v1.Entry;
import io.walbridge.proto.v1.CopyHeader;
import io.walbridge.proto.v1.CopyLogSegmentDataResponse;
import io.walbridge.proto.v1.Readers;
import org.apache.kafka.common.record.Records;
import org.apache.kafka.server.log.remote.storage.RemoteStorageException;
import org.apache.kafka.server.log.remote.storage.RemoteWalCombinedLogSegmentMetadata;
import org.apache.kafka.server.log.remote.storage.RemoteWalCombinedLogSegmentMetadataUpdate;
import org.apache.kafka.server.log.remote.storage.RemoteWalDeclinedException;
import org.apache.kafka.server.log.remote.storage.RemoteWalLogSegmentMetadata;
import org.apache.kafka.server.log.remote.storage.RemoteWalStorageManager;

import java.io.ByteArrayInputStream;
import java.io.InputStream;
import java.nio.ByteBuffer;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Executor;
import java.util.concurrent.Future;

/**
 * A {@link RemoteWalStorageManager} that delegates to the Walbridge daemon. See {@link WalClient} for deadlines,
 * errors, interrupts and memory use.
 *
 * <p>The custom metadata of a copy is its <em>location</em>, which only daemons decode. A retried copy gets a new location, and
 * both remain readable. A copy for the relay fails with {@link RemoteWalDeclinedException} if it is not stored.
 *
 * <p>A copy accepts MemoryRecords and FileRecords, and sends their bytes to the daemon.
 */
public final class GrpcRemoteWalStorageManager implements RemoteWalStorageManager {

    private WalClient client;
    private FileReads fileReads;

    /** See {@link GrpcRemoteWalStorageManagerConfig}. The connection is opened lazily. */
    @Override
    public void configure(Map<String, ?> configs) {
        client = new WalClient(new GrpcRemoteWalStorageManagerConfig(configs));
        fileReads = new FileReads();
    }

    /** Copies without segment metadata. The data can be fetched, but not used to restore a log. */
    @Override
    public RemoteWalCombinedLogSegmentMetadataUpdate copyLogSegmentData(
            RemoteWalCombinedLogSegmentMetadata combined, List<Records> recordsList) throws RemoteStorageException {
        List<Section> sections = sections(combined, recordsList);
        List<Entry> entries = new ArrayList<>(sections.size());
        for (int i = 0; i < sections.size(); i++) {
            var id = combined.remoteLogSegmentMetadataEntries().get(i).remoteLogSegmentId();
            entries.add(ProtoMapping.entry(id, sections.get(i).sizeInBytes()).build());
        }
        return copy(combined, entries, sections);
    }

    @Override
    public RemoteWalCombinedLogSegmentMetadataUpdate copyLogSegmentData(
            RemoteWalCombinedLogSegmentMetadata combined, List<Records> recordsList,
            List<RemoteWalLogSegmentMetadata> segments) throws RemoteStorageException {
        List<Section> sections = sections(combined, recordsList);
        if (segments.size() != sections.size()) {
            throw new IllegalArgumentException("copy of " + combined.combinedSegmentId() + ": " + segments.size()
                    + " segments for " + sections.size() + " records");
        }
        List<Entry> entries = new ArrayList<>(sections.size());
        for (int i = 0; i < sections.size(); i++) {
            var id = combined.remoteLogSegmentMetadataEntries().get(i).remoteLogSegmentId();
            if (!id.equals(segments.get(i).remoteLogSegmentId())) {
                throw new IllegalArgumentException("copy of " + combined.combinedSegmentId() + ": entry " + i + " is "
                        + id + " but its segment is " + segments.get(i).remoteLogSegmentId());
            }
            entries.add(ProtoMapping.entry(segments.get(i), sections.get(i).sizeInBytes()));
        }
        return copy(combined, entries, sections);
    }

    /** Returns once the whole range is in memory. An interrupt cancels the call, and leaves the interrupt flag set. */
    @Override
    public InputStream fetchLogSegment(RemoteWalLogSegmentMetadata segment, int startPosition, int endPosition)
            throws RemoteStorageException {
        Future<ByteBuffer> result = client.fetch(ProtoMapping.fetchRequest(segment, startPosition, endPosition));
        try {
            ByteBuffer bytes = result.get();
            return new ByteArrayInputStream(bytes.array(), bytes.arrayOffset(), bytes.remaining());
        } catch (ExecutionException e) {
            throw (RemoteStorageException) e.getCause();
        } catch (InterruptedException e) {
            result.cancel(true);
            throw StatusMapping.interrupted("fetch of " + segment.remoteLogSegmentId(), e);
        }
    }

    /** Reads all segments with one asynchronous call, so it does not use the executor. */
    @Override
    public Future<ByteBuffer> fetchLogSegments(List<RemoteWalLogSegmentMetadata> segments, Executor executor) {
        try {
            return client.fetch(ProtoMapping.fetchRequest(segments).build());
        } catch (RemoteStorageException e) {
            return CompletableFuture.failedFuture(e);
        }
    }

    /** Lets running calls finish for at most five seconds, then cancels them. Idempotent. */
    @Override
    public void close() {
        if (client != null) {
            client.close();
            fileReads.close();
        }
    }

    /** @param recordsList not a {@code List<Records>}, because iterating over that would name a class that Kafka 4.3 lacks */
    private List<Section> sections(RemoteWalCombinedLogSegmentMetadata combined, List<?> recordsList) {
        if (recordsList.size() != combined.remoteLogSegmentMetadataEntries().size()) {
            throw new IllegalArgumentException("copy of " + combined.combinedSegmentId() + ": "
                    + recordsList.size() + " records for " + combined.remoteLogSegmentMetadataEntries().size()
                    + " entries");
        }
        List<Section> sections = new ArrayList<>(recordsList.size());
        for (Object records : recordsList) {
            sections.add(BrokerRecords.section(records, fileReads));
        }
        return sections;
    }

    private RemoteWalCombinedLogSegmentMetadataUpdate copy(RemoteWalCombinedLogSegmentMetadata combined,
            List<Entry> entries, List<Section> sections) throws RemoteStorageException {
        List<Readers> readers = combined.readers().stream().map(ids -> Readers.newBuilder().addAllIds(ids).build()).toList();
        CopyHeader header = CopyHeader.newBuilder()
                .setCombinedSegmentId(ProtoMapping.bytes(combined.combinedSegmentId()))
                .setDurability(ProtoMapping.durability(combined))
                .addAllEntries(entries)
                .setBackground(combined.isBackground())
                .addAllReaders(readers)
                .build();
        CopyLogSegmentDataResponse response = client.copy(header, sections);
        if (!response.getInlineReason().isEmpty()) {
            throw new RemoteWalDeclinedException(response.getInlineReason());
        }
        return ProtoMapping.update(combined, entries, response, System.currentTimeMillis());
    }
}
