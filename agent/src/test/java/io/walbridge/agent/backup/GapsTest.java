// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.backup;

import static io.walbridge.proto.frame.v1.SkipCause.SKIP_CAUSE_CORRUPT;
import static io.walbridge.proto.frame.v1.SkipCause.SKIP_CAUSE_NOT_IN_LOG;
import static io.walbridge.proto.frame.v1.SkipCause.SKIP_CAUSE_OLD_FORMAT;
import static io.walbridge.proto.frame.v1.SkipCause.SKIP_CAUSE_TOO_LARGE;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.walbridge.agent.broker.FakeBroker.Batch;
import io.walbridge.agent.broker.FakeBroker.FakePartition;
import io.walbridge.agent.upload.BatchFilter;
import io.walbridge.proto.frame.v1.Pin;
import io.walbridge.proto.frame.v1.SkipCause;
import io.walbridge.proto.frame.v1.SkippedRange;
import io.walbridge.proto.frame.v1.UploadedRange;
import io.walbridge.proto.v1.MissingRange;
import io.walbridge.proto.v1.ReportAgentResponse;
import io.walbridge.proto.v1.ReuploadRequest;
import io.walbridge.shim.ProtoMapping;
import org.apache.kafka.common.Uuid;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.stream.Collectors;

/** Tests the batches that the backup skips, and the offsets that it uploads again. */
@Timeout(60)
class GapsTest extends UploadTest {
    private FakePartition partition;

    @BeforeEach
    void leadOnePartition(@TempDir Path logDirectory) throws IOException {
        broker.logDirectories = Map.of(Uuid.randomUuid(), logDirectory);
        Files.createDirectory(logDirectory.resolve("t-0"));
        partition = lead(1).get(0);
    }

    @Test
    void skipsOldFormats() throws InterruptedException {
        append(partition, random, 3);
        long first = partition.end();
        partition.appendOldFormat(200);
        append(partition, random, 3);
        start();
        assertSkipsOnly(skipped(first, first + 199, SKIP_CAUSE_OLD_FORMAT));

        restart();
        assertSkipsOnly(skipped(first, first + 199, SKIP_CAUSE_OLD_FORMAT));
        assertEquals(0, metrics.records(), "the checkpoint has the cause");

        partition.deleteRecords(first + 200);
        assertEquals(List.of(), pin().getSkippedList());
    }

    /** The batch is the only new one, so the position must take its section from the older records. */
    @Test
    void skipsAnOversizedNewBatch() throws InterruptedException {
        append(partition, random, 3);
        start();
        awaitUploaded(partition);
        long offset = partition.end();
        rejectSectionsWith(offset);
        partition.appendBytes(BatchFilter.MAX_BATCH_BYTES + 1);
        assertSkipsOnly(skipped(offset, offset, SKIP_CAUSE_TOO_LARGE));

        restart();
        assertSkipsOnly(skipped(offset, offset, SKIP_CAUSE_TOO_LARGE));
        assertEquals(0, metrics.records());
        append(partition, random, 3);
        assertSkipsOnly(skipped(offset, offset, SKIP_CAUSE_TOO_LARGE));
    }

    /** The positions are in the leader epoch, the checksum, the last offset delta, the record count and the records. */
    @ParameterizedTest
    @ValueSource(ints = {15, 17, 25, 59, 61})
    void skipsACorruptBatchUntilItsReplicaIsReplaced(int position) throws InterruptedException {
        append(partition, random, 9);
        Batch corrupt = partition.batches().get(4);
        corrupt.bytes()[position] ^= 4;
        rejectSectionsWith(corrupt.baseOffset());
        start();
        assertSkipsOnly(skipped(corrupt.baseOffset(), corrupt.lastOffset(), SKIP_CAUSE_CORRUPT));

        stop();
        corrupt.bytes()[position] ^= 4;
        storage.invalid = section -> false;
        start();
        assertSkipsOnly();
    }

    @Test
    void keepsTheCauseOfACorruptBatchThatHasLeftTheDisk() throws InterruptedException {
        append(partition, random, 3);
        Batch corrupt = partition.batches().get(1);
        corrupt.bytes()[61] ^= 4;
        rejectSectionsWith(corrupt.baseOffset());
        start();
        awaitUploaded(partition);
        partition.tier(corrupt.lastOffset() + 1);
        partition.deleteTieredLocally();
        restart();
        assertSkipsOnly(skipped(corrupt.baseOffset(), corrupt.lastOffset(), SKIP_CAUSE_CORRUPT));
    }

    @Test
    void skipsTheOffsetsThatKafkaCannotRead() {
        append(partition, random, 100);
        partition.unreadableFrom = partition.batches().get(10).baseOffset();
        partition.readableFrom = partition.batches().get(50).baseOffset();
        start();
        assertSkipsOnly(skipped(partition.unreadableFrom, partition.readableFrom - 1, SKIP_CAUSE_CORRUPT));
    }

    /** The search for the next readable offset must not step over the batch between the two gaps. */
    @Test
    void namesTheGapsOfAFormerCompaction() {
        partition.rollsAfterEachBatch = true;
        append(partition, random, 100);
        List<Batch> all = partition.batches();
        all.subList(1, 50).forEach(partition::remove);
        all.subList(51, 99).forEach(partition::remove);
        useThirdPartyStorage(); // The daemon gets a copy instead.
        start();
        assertSkipsOnly(skipped(all.get(1).baseOffset(), all.get(49).lastOffset(), SKIP_CAUSE_NOT_IN_LOG),
                skipped(all.get(51).baseOffset(), all.get(98).lastOffset(), SKIP_CAUSE_NOT_IN_LOG));
    }

    @Test
    void skipsMoreRangesThanAPinCanName() {
        for (int i = 0; i < 50; i++) {
            partition.appendOldFormat(1);
            partition.appendBytes(100);
        }
        start();
        awaitUploaded(partition);
        await(() -> metrics.records() == 50);
        assertEquals(32, pin().getSkippedCount());
    }

    @Test
    void aTruncationRemovesSkippedOffsets() {
        append(partition, random, 3);
        partition.appendOldFormat(2);
        start();
        awaitUploaded(partition);
        partition.follow(2);
        await(() -> uploadedPartitions() == 0);
        partition.truncate(2);
        append(partition, random, 3);
        partition.lead(3);
        assertSkipsOnly();
    }

    @Test
    void uploadsExactlyTheRequestedOffsetsAgain() {
        uploadBatches(20);
        List<Batch> lost = List.of(partition.batches().get(3), partition.batches().get(11));
        storage.stored.clear();
        storage.down = true;
        ReuploadRequest request = request(lost);
        manager.follow(ReportAgentResponse.newBuilder().setReupload(request).build());
        assertEquals(request.getId(), manager.report().getReuploadId());
        assertTrue(manager.report().getReuploadPending());

        storage.down = false;
        await(() -> !manager.report().getReuploadPending());
        manager.follow(ReportAgentResponse.newBuilder().setReupload(request).build()); // The daemon repeats a request until it has seen its id.
        assertEquals(0, lagRecords());
        assertEquals(request.getId(), manager.report().getReuploadId());
        assertEquals(bytesOf(lost), stored().get(partition.id()));
        assertEquals(2, storage.stored.size());
        assertFalse(manager.report().getReuploadInterrupted());
    }

    @Test
    void uploadsOnlyOffsetsOnTheDiskAgain() {
        uploadBatches(20);
        List<Batch> all = partition.batches();
        partition.tier(all.get(15).baseOffset());
        partition.deleteTieredLocally();
        storage.stored.clear();
        manager.follow(ReportAgentResponse.newBuilder().setReupload(request(all)).build());
        await(() -> !manager.report().getReuploadPending());
        assertEquals(bytesOf(all.subList(15, 20)), stored().get(partition.id()));
    }

    /** Otherwise the daemon would conclude that no upload can close the gap. */
    @Test
    void anInterruptedRequestIsNotReportedAsFinished() {
        uploadBatches(3);
        storage.down = true;
        manager.follow(ReportAgentResponse.newBuilder().setReupload(request(partition.batches())).build());
        partition.lead(2);
        await(() -> uploadedPartitions() == 1 && !manager.report().getReuploadPending());
        assertTrue(manager.report().getReuploadInterrupted());
    }

    /** The daemon would repeat the request forever, if no report had its id. */
    @Test
    void acknowledgesARequestForAPartitionThatHasMoved() {
        uploadBatches(3);
        partition.follow(2);
        await(() -> uploadedPartitions() == 0);
        ReuploadRequest request = request(partition.batches());
        manager.follow(ReportAgentResponse.newBuilder().setReupload(request).build());
        assertEquals(request.getId(), manager.report().getReuploadId());
    }

    @Test
    void thePinHasOnlyWhatThisBrokerHasUploaded() throws InterruptedException {
        storage.down = true;
        append(partition, random, 5);
        start();
        await(() -> uploadedPartitions() == 1);
        assertEquals(uploadedRange(0, 0, 0), pin().getUploaded());
        storage.down = false;
        awaitUploaded(partition);

        long firstEnd = partition.end();
        partition.tier(firstEnd);
        partition.deleteTieredLocally();
        restart();
        awaitUploaded(partition);
        assertEquals(uploadedRange(0, firstEnd, firstEnd), pin().getUploaded());

        // Another leader uploads some records, which leave this broker's disk before it leads again.
        partition.follow(2);
        await(() -> uploadedPartitions() == 0);
        append(partition, random, 5);
        long localStart = partition.end();
        partition.tier(localStart);
        partition.deleteTieredLocally();
        append(partition, random, 5);
        partition.lead(3);
        awaitUploaded(partition);
        assertEquals(uploadedRange(localStart, partition.end(), localStart), pin().getUploaded());
    }

    @Test
    void thePinOmitsRecordsThatLeftTheDiskBeforeTheirUpload() {
        storage.down = true;
        append(partition, random, 5);
        start();
        await(() -> metrics.failures() > 0);
        long localStart = partition.end();
        partition.tier(localStart);
        partition.deleteTieredLocally();
        storage.rejected = section -> section.startOffset() < localStart;
        storage.down = false;
        append(partition, random, 5);
        awaitUploaded(partition);
        assertEquals(uploadedRange(localStart, partition.end(), localStart), pin().getUploaded());
    }

    private void uploadBatches(int batches) {
        append(partition, random, batches);
        start();
        awaitUploaded(partition);
    }

    private void rejectSectionsWith(long offset) {
        storage.invalid = section -> section.startOffset() <= offset && offset <= section.endOffset();
    }

    /** Waits for the upload, and checks that the backup has exactly the batches outside the ranges. */
    private void assertSkipsOnly(SkippedRange... ranges) {
        await(() -> storedEnd(partition) == partition.end() && lagRecords() == 0);
        List<SkippedRange> expected = List.of(ranges);
        assertEquals(expected, pin().getSkippedList());
        List<Batch> others = partition.batches().stream()
                .filter(batch -> expected.stream()
                        .noneMatch(range -> range.getFirstOffset() <= batch.baseOffset() && batch.baseOffset() <= range.getLastOffset()))
                .toList();
        assertEquals(bytesOf(others), stored().get(partition.id()));
        assertEquals(List.of(), manager.report().getRejectedSectionsList());
    }

    private Pin pin() {
        return manager.pins().orElseThrow().getPartitions(0);
    }

    private ReuploadRequest request(List<Batch> batches) {
        ReuploadRequest.Builder request = ReuploadRequest.newBuilder().setId(7);
        for (Batch batch : batches) {
            request.addRanges(MissingRange.newBuilder().setTopicId(ProtoMapping.bytes(partition.id().topicId()))
                    .setFirstOffset(batch.baseOffset()).setLastOffset(batch.lastOffset()));
        }
        return request.build();
    }

    private static Set<ByteBuffer> bytesOf(List<Batch> batches) {
        return batches.stream().map(batch -> ByteBuffer.wrap(batch.bytes())).collect(Collectors.toSet());
    }

    private static SkippedRange skipped(long first, long last, SkipCause cause) {
        return SkippedRange.newBuilder().setFirstOffset(first).setLastOffset(last).setCause(cause).build();
    }

    private static UploadedRange uploadedRange(long start, long end, long localLogStart) {
        return UploadedRange.newBuilder().setStartOffset(start).setEndOffset(end).setLocalLogStartOffset(localLogStart).build();
    }
}
