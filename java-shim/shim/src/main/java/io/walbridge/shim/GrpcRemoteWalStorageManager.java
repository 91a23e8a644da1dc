// SPDX-License-Identifier: Apache-2.0
package io.walbridge.shim;

import com.google.protobuf.ByteString;
import io.walbridge.proto.frame.v1.Entry;
import io.walbridge.proto.v1.CopyHeader;
import io.walbridge.proto.v1.CopyLogSegmentDataResponse;
import io.walbridge.proto.v1.EntryRange;
import io.walbridge.proto.v1.Readers;
import org.apache.kafka.common.record.Records;
import org.apache.kafka.server.log.remote.storage.RemoteStorageException;
import org.apache.kafka.server.log.remote.storage.RemoteWalCombinedLogSegmentMetadata;
import org.apache.kafka.server.log.remote.storage.RemoteWalCombinedLogSegmentMetadataUpdate;
import org.apache.kafka.server.log.remote.storage.RemoteWalLogSegmentMetadata;
import org.apache.kafka.server.log.remote.storage.RemoteWalStorageManager;

import java.io.ByteArrayInputStream;
import java.io.InputStream;
import java.nio.ByteBuffer;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Executor;
import java.util.concurrent.Future;

/**
 * A {@link RemoteWalStorageManager} that delegates to the Walbridge daemon. See {@link WalClient} for deadlines,
 * errors, interrupts and memory use.
 *
 * <p>An upload request is a <em>copy</em>. The custom metadata of a copy for the backup is its <em>extent</em>, the location at
 * which it was stored, in at most 64 bytes. A retried copy gets a new extent, and both remain
 * readable. A copy for the relay is encrypted and kept for a few minutes instead; its custom metadata contains the key,
 * and it fails with {@link CopyDeclinedException} if it is not stored.
 *
 * <p>A copy accepts MemoryRecords and FileRecords, and sends their bytes to the daemon.
 */
public final class GrpcRemoteWalStorageManager implements RemoteWalStorageManager {

    private GrpcRemoteWalStorageManagerConfig config;
    private WalClient client;
    private FileReads fileReads;
    private RelayClient relay;

    /** See {@link GrpcRemoteWalStorageManagerConfig}. The connection is opened lazily. */
    @Override
    public void configure(Map<String, ?> configs) {
        config = new GrpcRemoteWalStorageManagerConfig(configs);
        client = new WalClient(config);
        relay = new RelayClient(config);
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

    @Override
    public InputStream fetchLogSegment(RemoteWalLogSegmentMetadata segment, int startPosition, int endPosition)
            throws RemoteStorageException {
        EntryRange range = ProtoMapping.range(segment, startPosition, endPosition);
        if (!ProtoMapping.isRelayed(segment)) {
            ByteString extent = ByteString.copyFrom(segment.customMetadata().orElseThrow().value());
            return client.fetch(extent, range);
        }
        // A section of the relay is authenticated as a whole, and is shorter once it is decrypted.
        int length = ProtoMapping.length(range);
        ByteBuffer whole = relay.fetch(ProtoMapping.fetchRequest(List.of(segment)));
        int available = Math.max(0, whole.remaining() - startPosition);
        return new ByteArrayInputStream(whole.array(), whole.arrayOffset() + startPosition, Math.min(length, available));
    }

    /** Reads the relay's copies with one asynchronous call, in which the daemon combines and hedges the bucket reads. */
    @Override
    public Future<ByteBuffer> fetchLogSegments(List<RemoteWalLogSegmentMetadata> segments, Executor executor) {
        if (!segments.stream().allMatch(ProtoMapping::isRelayed)) {
            return RemoteWalStorageManager.super.fetchLogSegments(segments, executor);
        }
        try {
            return relay.startFetch(ProtoMapping.fetchRequest(segments));
        } catch (RemoteStorageException e) {
            return CompletableFuture.failedFuture(e);
        }
    }

    /** Lets running calls finish for at most five seconds, then cancels them. Idempotent. */
    @Override
    public void close() {
        if (client != null) {
            client.close();
            relay.close();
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
                .setClusterId(config.clusterId())
                .setBrokerId(config.brokerId())
                .setCombinedSegmentId(ProtoMapping.bytes(combined.combinedSegmentId()))
                .setDurability(ProtoMapping.durability(combined))
                .addAllEntries(entries)
                .setBackground(combined.isBackground())
                .addAllReaders(readers)
                .build();
        CopyLogSegmentDataResponse response = client.copy(header, sections);
        if (!response.getInlineReason().isEmpty()) {
            throw new CopyDeclinedException(response.getInlineReason());
        }
        return ProtoMapping.update(combined, entries, response, System.currentTimeMillis());
    }
}
