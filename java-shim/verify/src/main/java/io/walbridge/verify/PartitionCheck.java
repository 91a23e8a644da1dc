// SPDX-License-Identifier: Apache-2.0
package io.walbridge.verify;

import org.apache.kafka.common.record.internal.ControlRecordType;
import org.apache.kafka.common.record.internal.MemoryRecords;
import org.apache.kafka.common.record.internal.MutableRecordBatch;
import org.apache.kafka.common.record.internal.Record;
import org.apache.kafka.server.log.remote.storage.RemoteStorageException;
import org.apache.kafka.server.log.remote.storage.RemoteWalLogSegmentMetadata;

import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.Comparator;
import java.util.List;
import java.util.Locale;
import java.util.Map;

/**
 * Reconstructs a partition from its WAL entries, ignoring other topic ids and truncated batches. The result must equal
 * the broker's log byte for byte, and pass Kafka's record validation.
 */
final class PartitionCheck {
    private final BrokerLog log;
    private final EntryReader reader;
    private final Summary summary = new Summary();
    private EpochHistory epochHistory;
    /** The first offset not yet covered by an entry. */
    private long covered;

    PartitionCheck(BrokerLog log, EntryReader reader) {
        this.log = log;
        this.reader = reader;
        covered = log.start();
    }

    Summary run(List<RemoteWalLogSegmentMetadata> all) throws MismatchException, IOException, RemoteStorageException {
        List<RemoteWalLogSegmentMetadata> entries = all.stream()
                .filter(entry -> entry.topicIdPartition().topicId().equals(log.topicId()))
                .sorted(Comparator.comparingLong(RemoteWalLogSegmentMetadata::startOffset)
                        .thenComparingInt(RemoteWalLogSegmentMetadata::leaderEpoch))
                .toList();
        epochHistory = EpochHistory.newest(entries);
        for (RemoteWalLogSegmentMetadata entry : entries) {
            check(entry, reader.read(entry));
        }
        if (covered != log.end()) {
            throw new MismatchException("%s: stored up to offset %d, but the log ends at %d", log, covered, log.end());
        }
        checkEpochHistory();
        summary.partition();
        return summary;
    }

    /** Checks that every non-empty epoch has the same start offset in the WAL and the log. */
    private void checkEpochHistory() throws MismatchException {
        for (Map.Entry<Integer, Long> epoch : log.epochs().entrySet()) {
            long start = epoch.getValue();
            Long stored = epochHistory.start(epoch.getKey());
            // Kafka moves an epoch's start offset when the log start passes it, and also records empty epochs.
            boolean written = log.epochs().higherEntry(epoch.getKey()) == null ? start < log.end()
                    : start < log.epochs().higherEntry(epoch.getKey()).getValue();
            if (written && start > log.start() && (stored == null || stored != start)) {
                throw new MismatchException("%s: leader epoch %d starts at %s in the WAL, but at %d in the log",
                        log, epoch.getKey(), stored, start);
            }
        }
    }

    private void check(RemoteWalLogSegmentMetadata entry, byte[] stored) throws MismatchException, IOException {
        MemoryRecords records = MemoryRecords.readableRecords(ByteBuffer.wrap(stored));
        int epoch = EpochHistory.batchEpoch(entry);
        long next = entry.startOffset();
        for (MutableRecordBatch batch : records.batches()) {
            if (batch.baseOffset() != next || batch.partitionLeaderEpoch() != epoch) {
                throw new MismatchException(
                        "wrong records: %s: entry %d-%d of leader epoch %d has a batch of offset %d, epoch %d",
                        log, entry.startOffset(), entry.endOffset(), epoch, batch.baseOffset(),
                        batch.partitionLeaderEpoch());
            }
            next = batch.nextOffset();
            if (!epochHistory.contains(epoch, batch.baseOffset(), batch.lastOffset())) {
                summary.truncated();
            } else if (batch.lastOffset() >= log.start()) {
                compare(batch);
                cover(batch);
            }
        }
        if (next != entry.endOffset() + 1 || records.validBytes() != stored.length) {
            throw new MismatchException("%s: entry %d-%d of %d bytes holds whole batches up to offset %d, in %d bytes",
                    log, entry.startOffset(), entry.endOffset(), stored.length, next - 1, records.validBytes());
        }
        summary.entry(stored.length);
    }

    private void compare(MutableRecordBatch batch) throws MismatchException, IOException {
        ByteBuffer stored = ByteBuffer.allocate(batch.sizeInBytes());
        batch.writeTo(stored);
        ByteBuffer own = log.batch(batch.baseOffset());
        if (own == null) {
            throw new MismatchException("wrong records: %s: the batch of offset %d is not in the log", log,
                    batch.baseOffset());
        }
        int at = stored.flip().mismatch(own);
        if (at >= 0) {
            throw new MismatchException("wrong records: %s: byte %d of the batch of offset %d differs from the log",
                    log, at, batch.baseOffset());
        }
    }

    /** Validates a batch and counts it, unless an earlier entry held it. */
    private void cover(MutableRecordBatch batch) throws MismatchException {
        if (batch.baseOffset() > covered) {
            throw new MismatchException("%s: offsets %d-%d are not stored", log, covered, batch.baseOffset() - 1);
        }
        if (batch.lastOffset() < covered) {
            return;
        }
        summary.log(batch.sizeInBytes());
        batch.ensureValid();
        long n = 0;
        String control = null;
        for (Record record : batch) {
            record.ensureValid();
            if (record.offset() != batch.baseOffset() + n) {
                throw new MismatchException("%s: record %d of the batch of offset %d has offset %d", log, n,
                        batch.baseOffset(), record.offset());
            }
            if (batch.isControlBatch()) {
                control = ControlRecordType.parse(record.key()).name().toLowerCase(Locale.ROOT);
            }
            n++;
        }
        if (control != null) {
            summary.control(control, n);
        } else {
            summary.data(batch, n);
        }
        covered = batch.nextOffset();
    }
}
