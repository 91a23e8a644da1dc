// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.upload;

import io.walbridge.agent.broker.Broker;
import io.walbridge.agent.broker.LeaderPartition;
import io.walbridge.agent.broker.RecordBatches;
import org.apache.kafka.common.Uuid;
import org.apache.kafka.common.record.Records;
import org.apache.kafka.server.log.remote.storage.RemoteLogSegmentId;
import org.apache.kafka.server.log.remote.storage.RemoteStorageException;
import org.apache.kafka.server.log.remote.storage.RemoteWalCombinedLogSegmentMetadata;
import org.apache.kafka.server.log.remote.storage.RemoteWalCombinedLogSegmentMetadata.Durability;
import org.apache.kafka.server.log.remote.storage.RemoteWalCombinedLogSegmentMetadata.RemoteLogSegmentMetadataEntry;
import org.apache.kafka.server.log.remote.storage.RemoteWalCombinedLogSegmentMetadataUpdate;
import org.apache.kafka.server.log.remote.storage.RemoteWalFencedException;
import org.apache.kafka.server.log.remote.storage.RemoteWalLogSegmentMetadata;
import org.apache.kafka.server.log.remote.storage.RemoteWalLogSegmentMetadataUpdate;
import org.apache.kafka.server.log.remote.storage.RemoteWalStorageManager;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

import java.util.ArrayList;
import java.util.List;
import java.util.NavigableMap;
import java.util.TreeMap;

/** Uploads sections of many partitions as one combined log segment, and validates the response. Thread-safe. */
public final class SectionUploader {
    /** The file position of a section that has not been stored yet. */
    private static final long NO_POSITION = -1;

    private static final Logger LOG = LoggerFactory.getLogger(SectionUploader.class);

    private final Broker broker;
    private final RemoteWalStorageManager storage;

    /**
     * A section in a request.
     *
     * @param readers the ids of the replica fetchers that will read this copy of the section; empty for the backup
     */
    public record Entry(PendingSection section, List<Integer> readers) {}

    /**
     * The arguments of one call of the storage manager. The three lists correspond by index.
     *
     * @param records the running Kafka's MemoryRecords
     */
    private record Request(RemoteWalCombinedLogSegmentMetadata combined, List<Entry> entries,
            List<RemoteWalLogSegmentMetadata> segments, List<?> records) {}

    SectionUploader(Broker broker, RemoteWalStorageManager storage) {
        this.broker = broker;
        this.storage = storage;
    }

    /**
     * Stores the sections durably, except those of partitions that this broker no longer leads. After an exception, the
     * outcome is unknown.
     *
     * @return the sections that are now durable
     */
    List<StoredSection> upload(List<PendingSection> sections) throws RemoteStorageException {
        List<Entry> entries = sections.stream().map(section -> new Entry(section, List.of())).toList();
        try {
            return send(entries, Durability.BACKUP);
        } catch (RemoteWalFencedException e) {
            haltIfReplaced(e);
            throw e;
        }
    }

    /**
     * Halts the JVM if another process has registered with this broker's id. The fence alone is no reason, because anyone who
     * can write to a bucket can forge it. A controlled shutdown would wait minutes for the controllers, which no longer accept
     * this broker epoch.
     */
    private void haltIfReplaced(RemoteWalFencedException cause) {
        if (broker.isReplaced()) {
            LOG.error("This broker is fenced because it was restored on another host; halting. Do not restart it on "
                    + "this host: {}", cause.getMessage());
            Runtime.getRuntime().halt(1);
        }
    }

    /** Like {@link #upload}, but the copy is not durable, and several entries may have the same section. */
    public List<StoredSection> uploadForRelay(List<Entry> entries) throws RemoteStorageException {
        return send(entries, Durability.RELAY);
    }

    private List<StoredSection> send(List<Entry> entries, Durability durability) throws RemoteStorageException {
        Request request = buildRequest(entries, durability);
        if (request == null) {
            return List.of();
        }
        RemoteWalCombinedLogSegmentMetadataUpdate response =
                storage.copyLogSegmentData(request.combined(), asRecords(request.records()), request.segments());
        if (!matches(request, response)) {
            throw new RemoteStorageException("The storage manager's response does not match the upload request: "
                    + response);
        }
        List<StoredSection> stored = new ArrayList<>(request.entries().size());
        for (int i = 0; i < request.entries().size(); i++) {
            Entry entry = request.entries().get(i);
            RemoteWalLogSegmentMetadata metadata = request.segments().get(i).createWithUpdate(sectionUpdate(response, i));
            stored.add(new StoredSection(entry.section(), entry.readers(), metadata));
        }
        return stored;
    }

    /** Returns null if this broker no longer leads any of the partitions. */
    private Request buildRequest(List<Entry> candidates, Durability durability) {
        Uuid combinedId = Uuid.randomUuid();
        long nowMs = System.currentTimeMillis();
        List<Entry> entries = new ArrayList<>(candidates.size());
        List<RemoteWalLogSegmentMetadata> segments = new ArrayList<>(candidates.size());
        List<RemoteLogSegmentMetadataEntry> locations = new ArrayList<>(candidates.size());
        List<Object> records = new ArrayList<>(candidates.size());
        for (Entry entry : candidates) {
            PendingSection section = entry.section();
            if (!section.partition().leader().isStillLeader()) {
                continue;
            }
            Uuid sectionId = sectionId(combinedId, entries.size() + 1);
            RemoteWalLogSegmentMetadata segment = describe(section, nowMs, sectionId).createWithUpdate(combinedId);
            entries.add(entry);
            segments.add(segment);
            locations.add(new RemoteLogSegmentMetadataEntry(segment.remoteLogSegmentId(), NO_POSITION, NO_POSITION));
            records.add(broker.records(section.batches().bytes()));
        }
        if (entries.isEmpty()) {
            return null;
        }
        var combined = new RemoteWalCombinedLogSegmentMetadata(combinedId, locations, broker.id(), nowMs);
        if (durability == Durability.RELAY) {
            combined = combined.forRelay(entries.stream().map(Entry::readers).toList());
        } else if (entries.stream().noneMatch(entry -> entry.section().partition().hasWaiter())) {
            combined = combined.inBackground();
        }
        return new Request(combined, entries, segments, records);
    }

    /** Derives a section's id from the combined segment's id, which is cheaper than generating a random id. */
    private static Uuid sectionId(Uuid combinedId, int number) {
        return new Uuid(combinedId.getMostSignificantBits(), combinedId.getLeastSignificantBits() + number);
    }

    private RemoteWalLogSegmentMetadata describe(PendingSection section, long nowMs, Uuid sectionId) {
        LeaderPartition leader = section.partition().leader();
        RecordBatches.Run batches = section.batches();
        RemoteLogSegmentId id = new RemoteLogSegmentId(section.partition().storedAs(), sectionId);
        return RemoteWalLogSegmentMetadata.builder(id, batches.baseOffset(), batches.lastOffset())
                .leaderEpochs(leader.leaderEpoch(), epochHistory(section))
                .maxTimestampMs(batches.maxTimestamp())
                .brokerId(broker.id())
                .brokerEpoch(broker.epoch())
                .eventTimestampMs(nowMs)
                .logStartOffset(leader.logStartOffset())
                .logDirId(leader.logDirId())
                .segmentBytes(leader.segmentBytes())
                .highWatermark(section.highWatermark())
                .build();
    }

    /**
     * Returns the leader epoch history of a section. If the log starts inside a batch, Kafka moves the start of the first
     * epoch there. The section contains the whole batch, so its history moves that start back to the batch's base offset.
     */
    private static NavigableMap<Integer, Long> epochHistory(PendingSection section) {
        NavigableMap<Integer, Long> history = section.partition().epochHistory();
        RecordBatches.Run batches = section.batches();
        boolean isFirstEpoch = history.firstKey() == batches.leaderEpoch();
        boolean startsInsideBatch = isFirstEpoch && history.firstEntry().getValue() > batches.baseOffset();
        if (!startsInsideBatch) {
            return history;
        }
        NavigableMap<Integer, Long> extended = new TreeMap<>(history);
        extended.put(batches.leaderEpoch(), batches.baseOffset());
        return extended;
    }

    /** Whether the response has the requested ids and lengths. Encryption may lengthen the sections of the relay. */
    private static boolean matches(Request request, RemoteWalCombinedLogSegmentMetadataUpdate response) {
        if (response == null || !response.combinedSegmentId().equals(request.combined().combinedSegmentId())) {
            return false;
        }
        List<RemoteLogSegmentMetadataEntry> locations = response.remoteLogSegmentMetadataEntries();
        if (locations.size() != request.entries().size()) {
            return false;
        }
        boolean mayBeLonger = request.combined().durability() == Durability.RELAY;
        for (int i = 0; i < locations.size(); i++) {
            RemoteLogSegmentMetadataEntry location = locations.get(i);
            if (!location.remoteLogSegmentId().equals(request.segments().get(i).remoteLogSegmentId())) {
                return false;
            }
            long storedBytes = location.endFilePosition() - location.startFilePosition() + 1;
            long sentBytes = request.entries().get(i).section().sizeInBytes();
            boolean hasValidLength = mayBeLonger ? storedBytes >= sentBytes : storedBytes == sentBytes;
            if (!hasValidLength) {
                return false;
            }
        }
        return true;
    }

    /** Returns the part of a response that describes the section with the given index. */
    private static RemoteWalLogSegmentMetadataUpdate sectionUpdate(RemoteWalCombinedLogSegmentMetadataUpdate response,
            int index) {
        RemoteLogSegmentMetadataEntry location = response.remoteLogSegmentMetadataEntries().get(index);
        return new RemoteWalLogSegmentMetadataUpdate(location.remoteLogSegmentId(), response.eventTimestampMs(),
                response.customMetadata(), response.state(), response.brokerId(), response.combinedSegmentId(),
                response.topicIdPartition(), location.startFilePosition(), location.endFilePosition());
    }

    /** Casts without naming the elements' class at runtime, because its package depends on Kafka's version. */
    @SuppressWarnings("unchecked")
    private static List<Records> asRecords(List<?> records) {
        return (List<Records>) records;
    }
}
