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
import org.apache.kafka.server.log.remote.storage.RemoteWalLogSegmentMetadata;
import org.apache.kafka.server.log.remote.storage.RemoteWalLogSegmentMetadataUpdate;
import org.apache.kafka.server.log.remote.storage.RemoteWalStorageManager;

import java.util.ArrayList;
import java.util.List;
import java.util.NavigableMap;
import java.util.TreeMap;

/** Uploads sections of many partitions as one combined log segment. Thread-safe. */
final class SectionUploader {
    /** A section in a copy. For the relay, it has the ids of its readers; see the combined segment's metadata. */
    record Entry(WalSection section, List<Integer> readers) {}

    private final Broker broker;
    private final RemoteWalStorageManager storage;

    SectionUploader(Broker broker, RemoteWalStorageManager storage) {
        this.broker = broker;
        this.storage = storage;
    }

    /**
     * Uploads the sections of partitions that this broker still leads. After an exception the outcome is unknown.
     *
     * @param sections must not mix replicated and RF=1 partitions
     * @return the sections that are now durable
     */
    List<StoredSection> upload(List<WalSection> sections) throws RemoteStorageException {
        return send(sections.stream().map(section -> new Entry(section, List.of())).toList(), Durability.BACKUP);
    }

    /** Like {@link #upload}, but the copy is not durable, and a section may repeat. */
    List<StoredSection> uploadForRelay(List<Entry> entries) throws RemoteStorageException {
        return send(entries, Durability.RELAY);
    }

    private List<StoredSection> send(List<Entry> entries, Durability durability) throws RemoteStorageException {
        Request request = request(entries, durability);
        if (request == null) {
            return List.of();
        }
        RemoteWalCombinedLogSegmentMetadataUpdate update = request.send(storage);
        List<Entry> included = request.entries;
        check(request.combined, included, update);
        List<StoredSection> stored = new ArrayList<>(included.size());
        for (int i = 0; i < included.size(); i++) {
            stored.add(new StoredSection(included.get(i).section, included.get(i).readers,
                    request.segments.get(i).createWithUpdate(sectionUpdate(update, i))));
        }
        return stored;
    }

    private record Request(RemoteWalCombinedLogSegmentMetadata combined, List<Entry> entries,
            List<RemoteWalLogSegmentMetadata> segments, List<?> records) {
        RemoteWalCombinedLogSegmentMetadataUpdate send(RemoteWalStorageManager storage) throws RemoteStorageException {
            return storage.copyLogSegmentData(combined, asRecords(records), segments);
        }
    }

    /** Returns null if this broker no longer leads any of the partitions. */
    private Request request(List<Entry> sections, Durability durability) {
        Uuid combinedSegmentId = Uuid.randomUuid();
        long now = System.currentTimeMillis();
        long since = now;
        List<Entry> included = new ArrayList<>(sections.size());
        List<RemoteWalLogSegmentMetadata> segments = new ArrayList<>(sections.size());
        List<RemoteLogSegmentMetadataEntry> entries = new ArrayList<>(sections.size());
        List<Object> records = new ArrayList<>(sections.size());
        for (Entry entry : sections) {
            WalSection section = entry.section;
            if (section.partition().leader().isStillLeader()) {
                RemoteWalLogSegmentMetadata segment = describe(section, now, id(combinedSegmentId, segments.size() + 1))
                        .createWithUpdate(combinedSegmentId);
                included.add(entry);
                // A timestamp of 0 skips the daemon's linger, because a producer may be waiting.
                since = section.partition().hasDurableAcks() ? 0 : Math.min(since, section.since());
                segments.add(segment);
                entries.add(new RemoteLogSegmentMetadataEntry(segment.remoteLogSegmentId(), -1, -1));
                records.add(broker.records(section.batches().bytes()));
            }
        }
        if (included.isEmpty()) {
            return null;
        }
        boolean replicated = included.get(0).section.partition().replicated();
        var combined = new RemoteWalCombinedLogSegmentMetadata(combinedSegmentId, entries, broker.id(), since, replicated);
        if (durability == Durability.RELAY) {
            combined = combined.forRelay(included.stream().map(Entry::readers).toList());
        }
        return new Request(combined, included, segments, records);
    }

    /** Derives a section id from the combined segment's id, which is cheaper than a random one. */
    private static Uuid id(Uuid combinedSegmentId, int number) {
        return new Uuid(combinedSegmentId.getMostSignificantBits(),
                combinedSegmentId.getLeastSignificantBits() + number);
    }

    private RemoteWalLogSegmentMetadata describe(WalSection section, long now, Uuid id) {
        LeaderPartition leader = section.partition().leader();
        RecordBatches.Run batches = section.batches();
        return new RemoteWalLogSegmentMetadata(new RemoteLogSegmentId(leader.id(), id),
                batches.baseOffset(), batches.lastOffset(), batches.maxTimestamp(), broker.id(), broker.epoch(), now,
                leader.leaderEpoch(), epochHistory(section), leader.logStartOffset(), leader.logDirId(),
                leader.segmentBytes());
    }

    /** If the log starts inside a batch, Kafka moves the first epoch's start there. Extends it to the whole batch. */
    private static NavigableMap<Integer, Long> epochHistory(WalSection section) {
        NavigableMap<Integer, Long> epochHistory = section.partition().epochHistory();
        RecordBatches.Run batches = section.batches();
        if (epochHistory.firstKey() != batches.leaderEpoch()
                || epochHistory.firstEntry().getValue() <= batches.baseOffset()) {
            return epochHistory;
        }
        NavigableMap<Integer, Long> whole = new TreeMap<>(epochHistory);
        whole.put(batches.leaderEpoch(), batches.baseOffset());
        return whole;
    }

    /** Checks that the response has the requested ids and lengths. Encryption may lengthen a copy of the relay. */
    private static void check(RemoteWalCombinedLogSegmentMetadata combined, List<Entry> included,
                              RemoteWalCombinedLogSegmentMetadataUpdate update) throws RemoteStorageException {
        List<RemoteLogSegmentMetadataEntry> locations =
                update == null ? List.of() : update.remoteLogSegmentMetadataEntries();
        boolean matches = update != null && update.combinedSegmentId().equals(combined.combinedSegmentId())
                && locations.size() == included.size();
        for (int i = 0; matches && i < locations.size(); i++) {
            RemoteLogSegmentMetadataEntry location = locations.get(i);
            RemoteLogSegmentId requested = combined.remoteLogSegmentMetadataEntries().get(i).remoteLogSegmentId();
            long overhead = location.endFilePosition() - location.startFilePosition() + 1
                    - included.get(i).section.sizeInBytes();
            matches = location.remoteLogSegmentId().equals(requested)
                    && (combined.durability() == Durability.BACKUP ? overhead == 0 : overhead >= 0);
        }
        if (!matches) {
            throw new RemoteStorageException("The storage manager's response does not match the upload request: "
                    + update);
        }
    }

    private static RemoteWalLogSegmentMetadataUpdate sectionUpdate(RemoteWalCombinedLogSegmentMetadataUpdate update,
            int i) {
        RemoteLogSegmentMetadataEntry location = update.remoteLogSegmentMetadataEntries().get(i);
        return new RemoteWalLogSegmentMetadataUpdate(location.remoteLogSegmentId(), update.eventTimestampMs(),
                update.customMetadata(), update.state(), update.brokerId(), update.combinedSegmentId(),
                update.topicIdPartition(), location.startFilePosition(), location.endFilePosition());
    }

    /** The elements are the running Kafka's Records, whose package depends on the version. */
    @SuppressWarnings("unchecked")
    private static List<Records> asRecords(List<?> records) {
        return (List<Records>) records;
    }
}
