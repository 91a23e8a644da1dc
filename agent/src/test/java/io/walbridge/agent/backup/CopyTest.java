// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.backup;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertTrue;

import com.google.protobuf.ByteString;
import io.walbridge.agent.broker.Batches;
import io.walbridge.agent.broker.FakeBroker.Batch;
import io.walbridge.agent.broker.FakeBroker.FakePartition;
import io.walbridge.agent.broker.RecordBatches;
import io.walbridge.agent.upload.FakeStorage;
import io.walbridge.proto.frame.v1.Pin;
import io.walbridge.proto.frame.v1.SkipCause;
import io.walbridge.proto.frame.v1.SkippedRange;
import io.walbridge.proto.v1.MissingRange;
import io.walbridge.proto.v1.ReportAgentResponse;
import io.walbridge.proto.v1.ReuploadRequest;
import io.walbridge.shim.ProtoMapping;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

import java.nio.ByteBuffer;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Comparator;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.TreeMap;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.Semaphore;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.function.BooleanSupplier;
import java.util.function.Predicate;
import java.util.stream.Collectors;

/**
 * A record is a word: "a=1", the tombstone "a=", "a=1@" in a transaction, or the marker "commit" or "abort". The oracle is the table of
 * a read_committed consumer. The simulator runs the same code beside Kafka's own cleaner.
 */
@Timeout(120)
class CopyTest extends UploadTest {
    private FakePartition partition;

    @BeforeEach
    void createPartition() {
        partition = lead(1).get(0);
        partition.compact();
    }

    /** Appends words. A bar starts a new segment. */
    private void write(String words) {
        for (String word : words.split(" ", -1)) {
            if (word.equals("|")) {
                partition.roll();
            } else {
                partition.appendText(word);
            }
        }
    }

    private static String wordOf(byte[] batch) {
        return new String(batch, RecordBatches.HEADER_SIZE, batch.length - RecordBatches.HEADER_SIZE, StandardCharsets.UTF_8);
    }

    /** Maps each live key to the batch with its value. The records of a transaction without a marker count as committed. */
    private static Map<String, byte[]> liveBatches(List<byte[]> batches) {
        List<byte[]> visible = new ArrayList<>();
        List<byte[]> open = new ArrayList<>();
        for (byte[] batch : batches) {
            String word = wordOf(batch);
            if (word.equals("abort")) {
                visible.removeAll(open);
            }
            if (word.equals("abort") || word.equals("commit")) {
                open.clear();
            } else if (!word.isEmpty()) {
                visible.add(batch);
            }
            if (word.endsWith("@")) {
                open.add(batch);
            }
        }
        Map<String, byte[]> live = new HashMap<>();
        visible.forEach(batch -> live.put(wordOf(batch).substring(0, 1), batch));
        live.values().removeIf(batch -> wordOf(batch).matches(".=@?"));
        return live;
    }

    private static Set<String> table(List<byte[]> batches) {
        return liveBatches(batches).values().stream().map(CopyTest::wordOf).collect(Collectors.toSet());
    }

    private List<byte[]> log() {
        return partition.batches().stream().map(Batch::bytes).toList();
    }

    /** Removes all but the live values, as the cleaner does once delete.retention.ms has passed. */
    private void clean() {
        synchronized (partition) {
            var live = liveBatches(log()).values();
            partition.clean(batch -> live.contains(batch.bytes()) ? batch : null);
        }
    }

    /** Returns the stored batches of a copy, and the topic's own above it. They must have no gap and no two versions of an offset. */
    private List<byte[]> batchesOf(Pin pin) {
        TreeMap<Long, ByteBuffer> byOffset = new TreeMap<>();
        stored().forEach((id, batches) -> batches.forEach(batch -> {
            boolean isAbove = id.equals(partition.id()) && batch.getLong(0) >= pin.getUploaded().getEndOffset();
            if (isAbove || ProtoMapping.bytes(id.topicId()).equals(pin.getTopicId())) {
                assertNull(byOffset.put(batch.getLong(0), batch), "an offset is stored with different bytes");
            }
        }));
        long next = pin.getLogStartOffset();
        List<byte[]> batches = new ArrayList<>();
        for (ByteBuffer batch : byOffset.values()) {
            RecordBatches.Header header = RecordBatches.header(batch);
            assertTrue(batches.isEmpty() ? header.baseOffset() <= next : header.baseOffset() == next, "a gap or an overlap at " + next);
            assertTrue(RecordBatches.hasContentOf(batch, header));
            next = header.lastOffset() + 1;
            batches.add(ByteString.copyFrom(batch.duplicate()).toByteArray());
        }
        return batches;
    }

    /** Returns the words under the topic's own id, in the order of their offsets. */
    private String ownWords() {
        return stored().getOrDefault(partition.id(), Set.of()).stream()
                .sorted(Comparator.comparingLong(batch -> batch.getLong(0)))
                .map(batch -> wordOf(ByteString.copyFrom(batch.duplicate()).toByteArray()))
                .collect(Collectors.joining(" "));
    }

    private List<Pin> pins(Predicate<Pin> filter) {
        return manager.pins().orElseThrow().getPartitionsList().stream().filter(filter).toList();
    }

    private List<Pin> copies() {
        return pins(Pin::hasCopy);
    }

    private Pin ownPin() {
        return pins(pin -> !pin.hasCopy()).get(0);
    }

    private static ReportAgentResponse.Builder response() {
        return ReportAgentResponse.newBuilder();
    }

    /** Waits beside a daemon that stores each pin at once. */
    private void awaitWithDaemon(BooleanSupplier condition) {
        await(() -> {
            manager.follow(response().addAllPinnedCopies(copies().stream().map(Pin::getTopicId).toList()).build());
            return condition.getAsBoolean();
        });
    }

    private Pin awaitComplete(Pin... earlier) {
        Set<ByteString> earlierIds = List.of(earlier).stream().map(Pin::getTopicId).collect(Collectors.toSet());
        Predicate<Pin> isNew = pin -> pin.getCopy().getCompletedAtMs() > 0 && !earlierIds.contains(pin.getTopicId());
        awaitWithDaemon(() -> !pins(isNew).isEmpty() && unrestorable().isEmpty());
        return pins(isNew).get(0);
    }

    private void assertHasTheTable(Pin copy) {
        await(() -> lagRecords() == 0);
        assertEquals(table(log()), table(batchesOf(copy)));
    }

    /** The cleaner runs just before or after the opening of one segment. */
    @ParameterizedTest
    @ValueSource(ints = {1, 2, 3, 4, 5, 6, 7, 8, 9, 10})
    void theCleanerMayRunAtAnyPointOfTheBacklog(int step) {
        write("a=1 b=1 c=1@ | d=1 e=1 | a= abort | b=2 f=1@ commit | e= g=1 |");
        AtomicInteger steps = new AtomicInteger();
        partition.aroundOpen = () -> {
            if (steps.incrementAndGet() == step) {
                write("| d=2 |");
                await(() -> storage.stored.stream().anyMatch(section -> section.metadata().endOffset() == partition.end() - 1));
                clean();
            }
        };
        start();
        Pin copy = awaitComplete();
        assertEquals(1, copy.getCopy().getNumber());
        assertEquals(Set.of("b=2", "d=2", "f=1@", "g=1"), table(batchesOf(copy)));
        assertTrue(partition.openedFiles.stream().noneMatch(file -> file.channel().isOpen()));
    }

    @Test
    void completesWhileTheCleanerRunsContinuously() {
        for (int segment = 0; segment < 20; segment++) {
            write("a=" + segment + " " + (char) ('b' + segment) + "=1 |");
        }
        partition.aroundOpen = this::clean;
        start();
        Pin copy = awaitComplete();
        assertEquals(1, copy.getCopy().getNumber());
        assertHasTheTable(copy);
    }

    @Test
    void aRetryReadsTheSameFile() {
        write("a=1 b=1 a=2 b= c=1 | d=1 |");
        partition.aroundOpen = () -> storage.failures = partition.openedFiles.size() == 2 ? 100 : 0;
        start();
        awaitWithDaemon(() -> storage.stored.stream().anyMatch(section -> section.metadata().startOffset() == 0));
        clean();
        long failures = metrics.failures();
        await(() -> metrics.failures() > failures + 5); // The section has then been read again.
        storage.failures = 0;
        assertHasTheTable(awaitComplete());
    }

    @Test
    void onlyTheCopyWaitsForItsPin() throws InterruptedException {
        write("a=1 | b=1");
        start();
        manager.follow(response().build());
        await(() -> !copies().isEmpty());
        manager.follow(response().build());
        write("c=1");
        await(() -> ownWords().equals("b=1 c=1"));
        Thread.sleep(200);
        assertEquals(Set.of(partition.id()), stored().keySet());
        assertEquals(List.of("t-0"), unrestorable());
        Pin own = ownPin();
        assertTrue(own.getSelected() && !own.getBackedUp() && own.getLacksCopySinceMs() > 0);
        assertEquals(0, own.getCopiedBelow());

        Pin copy = awaitComplete();
        assertEquals(own.getTopicId(), copy.getCopy().getSourceTopicId());
        assertEquals(0x8c0b, copy.getTopicId().asReadOnlyByteBuffer().getChar(6));
        assertTrue(ownPin().hasLacksCopySinceMs() && ownPin().getLacksCopySinceMs() == 0);
        assertEquals(List.of(1L, 1L, 1L), List.of(copy.getUploaded().getEndOffset(), ownPin().getCopiedBelow(), ownPin().getUploaded().getStartOffset()));
        write("d=1");
        assertHasTheTable(copy);
        assertEquals(List.of(copy), copies()); // A complete copy's pin keeps its high watermark and its time.
    }

    @Test
    void isNotCompleteWithoutTheRecordsAboveIt() throws InterruptedException {
        write("a=1 b=1 |");
        Semaphore tail = new Semaphore(0);
        partition.beforeRead = tail::acquireUninterruptibly;
        partition.aroundOpen = () -> {
            partition.aroundOpen = () -> {};
            storage.rejected = section -> section.startOffset() >= 2;
            write("a=2");
            clean();
            tail.release(Integer.MAX_VALUE);
        };
        start();
        awaitWithDaemon(() -> !partition.openedFiles.isEmpty() && !partition.openedFiles.get(0).channel().isOpen());
        Thread.sleep(200);
        assertEquals(Set.of("b=1"), table(batchesOf(copies().get(0))));
        assertEquals(0, copies().get(0).getCopy().getCompletedAtMs());
        storage.rejected = section -> false;
        assertHasTheTable(awaitComplete());
    }

    @Test
    void isNotCompleteBeforeItsRecordsAreCommitted() throws InterruptedException {
        write("a=1");
        partition.holdsHighWatermark = true;
        write("a=2");
        start();
        awaitWithDaemon(() -> storage.stored.size() == 2 && !pins(pin -> pin.hasCopy() && pin.hasUploaded()).isEmpty());
        Thread.sleep(200);
        assertEquals(0, copies().get(0).getCopy().getCompletedAtMs());
        partition.acknowledge(2);
        assertHasTheTable(awaitComplete());
    }

    @ParameterizedTest
    @ValueSource(strings = {"a gap", "a gap up to the log end", "a delete horizon"})
    void aTailThatTheCleanerHasOvertakenNeedsANewCopy(String change) {
        write("a=1 b=1");
        start();
        Pin first = awaitComplete();
        synchronized (partition) { // The tail cannot read meanwhile.
            write(change.equals("a gap") ? "c=1 a= d=1 |" : "a= |");
            if (change.equals("a delete horizon")) {
                partition.clean(batch -> batch.baseOffset() < 2 ? batch : new Batch(2, 2, 1, Batches.withDeleteHorizon(batch.bytes())));
            } else {
                clean();
            }
        }
        await(() -> ownPin().getLacksCopySinceMs() > 0);
        assertEquals(List.of("t-0"), unrestorable());
        write("e=1");
        await(() -> ownWords().endsWith("e=1"));
        assertEquals(change.equals("a gap") ? "a=1 b=1 c=1 e=1" : "a=1 b=1 e=1", ownWords());

        Pin second = awaitComplete(first);
        assertEquals(List.of(), second.getSkippedList());
        assertEquals(List.of(), ownPin().getSkippedList());
        assertHasTheTable(second);
    }

    @Test
    void aCopyThatTheOwnSectionsNoLongerContinueIsAbandoned() {
        write("a=1 b=1 |");
        partition.aroundOpen = () -> {
            partition.aroundOpen = () -> {};
            synchronized (partition) { // The tail cannot read meanwhile.
                write("c=1 c=2 a= d=1 |");
                partition.clean(batch -> batch.baseOffset() == 2 || batch.baseOffset() == 4 ? null : batch);
            }
            await(() -> status.registry().current().get(0).endOfOriginals() == partition.end());
        };
        start();
        Pin copy = awaitComplete();
        assertEquals(2, copy.getCopy().getNumber());
        assertHasTheTable(copy);
    }

    @Test
    void aNewReplicaInventsNoLeaderEpoch() {
        write("a=1");
        partition.lead(3);
        write("a=2 |");
        clean();
        partition.forgetEpochsBefore(3);
        start();
        assertHasTheTable(awaitComplete());
        assertEquals(Map.of(0, 0L, 3, 1L), storage.stored.peek().metadata().segmentLeaderEpochs());
    }

    @Test
    void aRestartInTheSameEpochStartsALaterCopy() throws InterruptedException {
        write("a=1");
        start();
        Pin first = awaitComplete();
        broker.epoch++;
        restart();
        Pin second = awaitComplete(first);
        assertEquals(first.getLeaderEpoch(), second.getLeaderEpoch());
        assertTrue(second.getCopy().getBrokerEpoch() > first.getCopy().getBrokerEpoch());
        assertHasTheTable(second);
    }

    @Test
    void fillsTheGapsOfEachLeaderEpochFromTheLogStart() {
        write("a=1 a=2 a=3 a=4");
        partition.lead(3);
        write("a=5 a=6");
        partition.lead(4);
        write("a=7 a=8 |");
        clean();
        partition.deleteRecords(2);
        start();
        List<String> batches = batchesOf(awaitComplete()).stream().map(batch -> RecordBatches.header(ByteBuffer.wrap(batch)))
                .map(header -> header.baseOffset() + "-" + header.lastOffset() + "@" + header.leaderEpoch()).toList();
        assertEquals(List.of("2-3@1", "4-5@3", "6-6@4", "7-7@4"), batches);
    }

    @ParameterizedTest
    @ValueSource(ints = {3, 8, 25})
    void aDamagedBatchIsAGapAndNotFilled(int damagedByte) throws InterruptedException {
        write("a=1 b=1 a= c=1 | d=1");
        partition.batches().get(2).bytes()[damagedByte] ^= 0x10; // Its base offset, its length, or its last offset delta.
        start();
        Pin copy = awaitComplete();
        assertEquals(0, ownPin().getCopiedBelow());
        assertEquals(List.of(SkippedRange.newBuilder().setFirstOffset(2).setLastOffset(3).setCause(SkipCause.SKIP_CAUSE_CORRUPT).build()),
                copy.getSkippedList());
        assertTrue(storage.stored.stream().map(FakeStorage.Stored::metadata).noneMatch(s -> s.startOffset() <= 3 && s.endOffset() >= 2));
        manager.follow(response().build());
        Thread.sleep(200);
        assertEquals(List.of(copy.getTopicId()), copies().stream().map(Pin::getTopicId).toList());
    }

    @Test
    void continuesAfterMessagesInAnOldFormat() {
        partition.appendOldFormat(3);
        write("a=1 |");
        start();
        Pin copy = awaitComplete();
        assertEquals(List.of(SkippedRange.newBuilder().setLastOffset(2).setCause(SkipCause.SKIP_CAUSE_OLD_FORMAT).build()), copy.getSkippedList());
        assertEquals(Set.of("a=1"), table(batchesOf(copy.toBuilder().setLogStartOffset(3).build())));
    }

    @Test
    void aRejectedSectionClosesTheFile() {
        write("a=1 |");
        storage.invalid = section -> true;
        start();
        awaitWithDaemon(() -> !partition.openedFiles.isEmpty());
        await(() -> !partition.openedFiles.get(0).channel().isOpen());
        storage.invalid = section -> false;
        assertHasTheTable(awaitComplete());
    }

    @Test
    void replacesACopyThatTheBucketsHaveLost() {
        write("a=1 b=1 |");
        start();
        Pin first = awaitComplete();
        MissingRange range = MissingRange.newBuilder().setTopicId(first.getTopicId()).build();
        manager.follow(response().setReupload(ReuploadRequest.newBuilder().setId(7).addRanges(range)).build());
        assertTrue(manager.report().getReuploadPending());
        assertEquals(0, ownPin().getCopiedBelow());
        Pin second = awaitComplete(first);
        assertFalse(manager.report().getReuploadPending() || manager.report().getReuploadInterrupted());
        assertHasTheTable(second);
    }

    @ParameterizedTest
    @ValueSource(booleans = {false, true})
    void renewsAfterAWeekOrAfterADayIfTheTailHasOutgrownTheLog(boolean hasOutgrown) {
        write("a=1 b=1 |");
        start();
        Pin first = awaitComplete();
        if (hasOutgrown) {
            write("a=2 a=3 a=4 |");
            await(() -> lagRecords() == 0);
            clean();
        }
        CopySeries series = status.registry().current().get(0).copies();
        series.advance(System.nanoTime() + Duration.ofHours(23).toNanos());
        assertEquals(1, copies().size());
        series.advance(System.nanoTime() + Duration.ofHours(25).toNanos());
        assertEquals(hasOutgrown ? 2 : 1, copies().size());
        series.advance(System.nanoTime() + Duration.ofDays(7).toNanos());
        assertEquals(2, copies().size());

        write("c=1");
        assertHasTheTable(first);
        assertEquals(List.of(), unrestorable());
        Pin second = awaitComplete(first);
        await(() -> copies().size() == 1);
        assertHasTheTable(second);
    }

    @Test
    void aChangeToCompactNeedsNoCopy() {
        partition.stopCompacting();
        write("a=1 a=2 |");
        start();
        awaitUploaded(partition);
        partition.compact();
        write("a= |");
        awaitUploaded(partition);
        assertTrue(!ownPin().getBackedUp() && ownPin().hasLacksCopySinceMs() && ownPin().getLacksCopySinceMs() == 0);
        assertEquals("a=1 a=2 a=", ownWords());
        assertEquals(List.of(), copies());
    }

    /** The topic's own sections have a value whose tombstone the cleaner has removed while another broker was the leader. */
    @ParameterizedTest
    @ValueSource(booleans = {false, true})
    void theTopicsOwnIdNeverGetsACleanedLog(boolean isSynchronous) {
        cap = isSynchronous ? SyncUploadTest.capOf(partition, topic -> true, upload -> {}) : WatermarkCap.NONE;
        partition.stopCompacting();
        write("a=1 b=1");
        start();
        awaitUploaded(partition);
        partition.follow(2);
        write("c=1 a= d=1 |");
        clean();
        partition.lead(3);

        Pin copy = awaitComplete();
        assertFalse(ownPin().getBackedUp());
        assertHasTheTable(copy);
        assertEquals("a=1 b=1 c=1", ownWords());

        partition.deleteRecords(partition.end());
        write("e=1");
        awaitWithDaemon(() -> ownPin().getBackedUp() && copies().isEmpty() && storedEnd(partition) == partition.end());
        assertLogUploaded(partition);
    }

    /** A new replica has fetched cleaned batches into its active segment, and does not know yet that they are committed. */
    @Test
    void acksPassCleanedBatchesAndWaitForNoCopy() {
        cap = SyncUploadTest.capOf(partition, topic -> true, upload -> {});
        partition.holdsHighWatermark = true;
        write("a=1 a=2 b=1 a=3");
        partition.remove(partition.batches().get(1));
        start();
        write("c=1");
        await(() -> partition.leader().highWatermark() == partition.end());
        assertEquals("a=1 b=1 a=3 c=1", ownWords());
        assertEquals(List.of("t-0"), unrestorable());

        assertHasTheTable(awaitComplete());
    }

    @Test
    void acksWaitForADamagedBatchOfATable() {
        cap = SyncUploadTest.capOf(partition, topic -> true, upload -> {});
        partition.holdsHighWatermark = true;
        write("a=1 b=1");
        partition.unreadableFrom = 1;
        start();
        await(() -> status.rejectedSections().findAny().isPresent());
        await(() -> partition.leader().highWatermark() == 1);
    }

    @ParameterizedTest
    @ValueSource(ints = {0, 700 << 20})
    void limitsTheOpenFilesWhileTheDaemonHangs(int fileSize) throws InterruptedException {
        List<FakePartition> all = new ArrayList<>();
        for (int i = 0; i < 1000; i++) {
            FakePartition other = broker.create("t-many", i);
            other.compact();
            other.lead(1);
            other.claimedFileSize = fileSize;
            if (i % 3 > 0) {
                other.appendText("a=1");
                other.appendText("b=1");
                other.roll();
                other.holdsHighWatermark = true;
                other.appendText("c=1");
            }
            all.add(other);
        }
        storage.backgroundWrite = new CountDownLatch(1);
        start();
        long limit = fileSize == 0 ? OpenSegments.MAX_FILES : 2;
        awaitWithDaemon(() -> countOpenFiles(all) >= limit && copies().stream().allMatch(Pin::hasUploaded));
        Thread.sleep(200);
        await(() -> countOpenFiles(all) == limit); // One more is open while its size is checked.

        storage.backgroundWrite.countDown();
        all.forEach(other -> other.acknowledge(3));
        awaitWithDaemon(() -> fileSize > 0 || unrestorable().isEmpty());
        stop();
        assertEquals(0, countOpenFiles(all));
    }

    private static long countOpenFiles(List<FakePartition> partitions) {
        return partitions.stream().flatMap(other -> other.openedFiles.stream()).filter(file -> file.channel().isOpen()).count();
    }
}
