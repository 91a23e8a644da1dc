// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.backup;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.walbridge.agent.Simulation;
import io.walbridge.agent.broker.FakeBroker.FakePartition;
import io.walbridge.agent.upload.PoolConfig;
import io.walbridge.proto.v1.AgentReport;
import io.walbridge.proto.v1.RejectedSection;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;

import java.time.Duration;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.Semaphore;
import java.util.regex.Pattern;

@Timeout(60)
class BackupRunTest extends UploadTest {
    @Test
    void uploadsExistingAndNewRecords() throws InterruptedException {
        FakePartition partition = broker.create("t", 0);
        partition.lead(3);
        append(partition, random, 50);
        start();
        await(() -> status.lagRecords() == 0 && status.storedEnd("t", 0) == partition.end());
        append(partition, random, 50);
        awaitUploaded(partition);
        assertLogUploaded(partition);
        stop();
        assertEquals(partition.batches().stream().mapToLong(batch -> batch.bytes().length).sum(), metrics.bytes());
        assertEquals(partition.end(), metrics.records());
        await(() -> status.bufferedBytes() == 0);
    }

    @Test
    void reportsTheUploadStatus() {
        FakePartition partition = lead(1).get(0);
        storage.down = true;
        append(partition, random, 3);
        start();
        await(() -> status.partitions() == 1);
        AgentReport report = manager.report().build();
        assertEquals(1, report.getPartitions());
        assertEquals(partition.end(), report.getLagRecords());
        assertEquals(List.of(partition.id().topicPartition().toString()), report.getUnrestorableList());
        assertTrue(report.hasRetentionPins());
        storage.down = false;
        await(() -> status.lagRecords() == 0);
        assertEquals(List.of(), manager.report().getUnrestorableList());
    }

    @Test
    void onlyNewRecordsCountAsLag() {
        FakePartition partition = lead(1).get(0);
        append(partition, random, 3);
        storage.down = true;
        start();
        await(() -> status.partitions() == 1);
        long startNanos = System.nanoTime();
        Duration hour = Duration.ofHours(1);
        assertEquals(Duration.ZERO, status.sampleLag(startNanos - hour.multipliedBy(3).toNanos()));
        assertEquals(Duration.ZERO, status.sampleLag(startNanos - hour.multipliedBy(2).toNanos()), "the initial upload is no lag");

        append(partition, random, 3);
        status.sampleLag(startNanos - hour.toNanos());
        assertTrue(manager.report().getLagMs() >= hour.toMillis());

        storage.down = false;
        await(() -> status.lagRecords() == 0);
        assertEquals(0, manager.report().getLagMs());
        assertTrue(manager.report().getEarlierLagMs() >= hour.toMillis());
    }

    @Test
    void theLagOfAQuietPartitionBeginsWithItsAppend() {
        FakePartition partition = uploaded(3);
        long hour = Duration.ofHours(1).toNanos();
        status.sampleLag(0);
        status.sampleLag(5 * hour);
        storage.down = true;
        append(partition, random, 3);
        assertTrue(status.lagRecords() > 0);
        long lagNanos = status.sampleLag(6 * hour).toNanos();
        assertTrue(lagNanos > 0 && lagNanos <= hour, lagNanos + " ns");
    }

    @Test
    void uploadsOnlySelectedLeaderPartitions() {
        FakePartition other = broker.create("other", 0);
        other.lead(1);
        FakePartition followed = broker.create("t", 1);
        followed.follow(1);
        FakePartition leader = broker.create("t", 0);
        leader.lead(1);
        for (FakePartition partition : List.of(other, followed, leader)) {
            append(partition, random, 5);
        }
        start();
        await(() -> status.storedEnd("t", 0) == leader.end());
        assertEquals(Map.of("t-0", leader.end()), status.storedEnds());
        assertEquals(Set.of(leader.id()), stored().keySet());
    }

    @Test
    void waitsForTheBrokerToRegister() {
        FakePartition partition = lead(1).get(0);
        append(partition, random, 10);
        broker.epoch = -1;
        start();
        assertThrows(AssertionError.class,
                () -> await(() -> status.partitions() > 0 || !storage.stored.isEmpty(), Duration.ofMillis(300)));
        broker.epoch = 7;
        awaitUploaded(partition);
        assertTrue(storage.stored.stream().allMatch(section -> section.metadata().brokerEpoch() == 7));
    }

    @Test
    void aSlowBacklogReadDoesNotDelayNewRecords() {
        config.put("remote.wal.log.manager.thread.pool.size", "1");
        FakePartition caughtUp = uploaded(10);
        Semaphore disk = new Semaphore(0);
        FakePartition behind = broker.create("t", 1);
        behind.beforeRead = disk::acquireUninterruptibly;
        behind.follow(1);
        append(behind, random, 10);
        behind.lead(2);
        try {
            await(disk::hasQueuedThreads);
            append(caughtUp, random, 3);
            awaitUploaded(caughtUp);
        } finally {
            disk.release(Integer.MAX_VALUE);
        }
        awaitUploaded(behind);
    }

    @Test
    void aBacklogCannotTakeTheMemoryForNewRecords() {
        FakePartition caughtUp = uploaded(10);
        storage.down = true;
        FakePartition behind = broker.create("t", 1);
        behind.follow(1);
        append(behind, random, 60, 300_000);
        behind.lead(2);
        await(() -> status.bufferedBytes() > 2 << 20 && metrics.failures() > 10);
        Semaphore reads = new Semaphore(0);
        caughtUp.beforeRead = reads::release;
        append(caughtUp, random, 1);
        await(reads::tryAcquire);
    }

    @Test
    void catchesUpAfterAnOutage() {
        List<FakePartition> partitions = lead(20);
        storage.down = true;
        start();
        partitions.forEach(partition -> append(partition, random, 20));
        await(() -> metrics.failures() > 5);
        assertTrue(storage.stored.isEmpty());
        storage.down = false;
        await(() -> status.lagRecords() == 0);
        partitions.forEach(this::assertLogUploaded);
    }

    @Test
    void memoryIsBoundedDuringAnOutage() {
        List<FakePartition> partitions = lead(8);
        storage.down = true;
        partitions.forEach(partition -> append(partition, random, 20, 300_000));
        start();
        await(() -> status.bufferedBytes() > 2 << 20);
        await(() -> metrics.failures() > 10);
        assertTrue(status.bufferedBytes() <= 3 << 20, status.bufferedBytes() + " bytes");
        storage.down = false;
        await(() -> status.lagRecords() == 0);
        partitions.forEach(this::assertLogUploaded);
        assertTrue(storage.largestCopy.get() <= 1 << 20, storage.largestCopy + " bytes");
        await(() -> status.bufferedBytes() == 0);
    }

    @Test
    void uploadsAnOversizedBatch() {
        FakePartition partition = lead(1).get(0);
        partition.append(random, 5 << 20);
        start();
        awaitUploaded(partition);
        assertLogUploaded(partition);
        await(() -> status.bufferedBytes() == 0);
    }

    @Test
    void oneRejectedPartitionDoesNotBlockOthers() {
        config.put("remote.wal.log.manager.combiner.thread.pool.size", "1");
        List<FakePartition> partitions = lead(10);
        storage.rejected = segment -> segment.remoteLogSegmentId().topicIdPartition().partition() == 3;
        partitions.forEach(partition -> append(partition, random, 3));
        start();
        long expected = partitions.stream().filter(partition -> partition.id().partition() != 3)
                .mapToLong(FakePartition::end).sum();
        await(() -> metrics.records() == expected);
        storage.rejected = segment -> false;
        await(() -> status.lagRecords() == 0);
        partitions.forEach(this::assertLogUploaded);
    }

    @Test
    void anInvalidSectionIsReportedAndNotRetriedAtOnce() {
        FakePartition corrupt = lead(1).get(0);
        append(corrupt, random, 3);
        storage.invalid = segment -> segment.remoteLogSegmentId().topicIdPartition().equals(corrupt.id()) && segment.startOffset() == 0;
        start();
        await(() -> manager.report().getRejectedSectionsCount() == 1 && status.bufferedBytes() == 0);
        RejectedSection expected = RejectedSection.newBuilder()
                .setTopic("t").setBaseOffset(0).setLastOffset(corrupt.end() - 1).setReason("corrupt batch").build();
        assertEquals(expected, manager.report().getRejectedSections(0));

        append(corrupt, random, 3);
        FakePartition other = broker.create("t", 1);
        other.lead(1);
        append(other, random, 3);
        awaitUploaded(other);
        assertEquals(1, metrics.failures());
    }

    @Test
    void newRecordsDoNotWaitForOlderOnes() {
        FakePartition partition = lead(1).get(0);
        partition.rollsAfterEachBatch = true;
        append(partition, random, 30, 300_000);
        long oldEnd = partition.end();
        storage.invalid = segment -> segment.startOffset() < oldEnd;
        start();
        await(() -> manager.report().getRejectedSectionsCount() == 1);
        append(partition, random, 3);
        await(() -> metrics.records() == partition.end() - oldEnd);
        assertEquals(0, storedEnd(partition), "a restart must not resume beyond the missing records");
    }

    @Test
    void storedSectionsAreNotUploadedAgainAfterARewind() {
        FakePartition partition = lead(1).get(0);
        partition.rollsAfterEachBatch = true;
        append(partition, random, 30, 300_000);
        long middle = partition.end() / 2;
        config.put("remote.wal.log.manager.combiner.thread.pool.size", "1");
        storage.rejected = segment -> segment.startOffset() <= middle && middle <= segment.endOffset();
        start();
        await(() -> status.bufferedBytes() == 0 && metrics.records() > middle);
        storage.rejected = segment -> false;
        await(() -> status.lagRecords() == 0 && status.bufferedBytes() == 0);
        assertLogUploaded(partition);
        assertEquals(partition.batches().stream().mapToLong(batch -> batch.bytes().length).sum(), metrics.bytes());
    }

    @Test
    void theThreadsLastForTheLongestIntervalOfTheDaemon() {
        Duration elapsed = Duration.ZERO;
        for (int inFlight = 0; inFlight < new PoolConfig(Map.of()).combiners(); inFlight++) {
            elapsed = elapsed.plus(BackupPolicy.pauseFor(inFlight));
        }
        assertTrue(elapsed.toMillis() > 1200, elapsed + " must cover combine.linger and one write");
        assertEquals(Duration.ofMillis(1), BackupPolicy.pauseFor(1));
    }

    @Test
    void survivesAnErrorThatCannotBeLogged() {
        config.put("remote.wal.log.manager.combiner.thread.pool.size", "1");
        List<FakePartition> partitions = lead(10);
        storage.error = () -> new Error() {
            private static final long serialVersionUID = 1L;

            @Override
            public String toString() {
                throw new StackOverflowError();
            }
        };
        partitions.forEach(partition -> append(partition, random, 3));
        start();
        await(() -> metrics.failures() >= 3);
        storage.error = null;
        await(() -> status.lagRecords() == 0);
        partitions.forEach(this::assertLogUploaded);
        await(() -> status.bufferedBytes() == 0);
    }

    @Test
    void reportsIneligibleTopics() {
        FakePartition compacted = broker.create("t-compacted", 0);
        compacted.compact();
        compacted.lead(1);
        lead(1);
        useThirdPartyStorage();
        start();
        await(() -> status.partitions() == 1 && !status.ineligibleTopics().isEmpty());
        assertEquals(Set.of("t-compacted"), status.ineligibleTopics().keySet());
        assertTrue(status.ineligibleTopics().get("t-compacted").contains("compacted"));
        assertEquals("t-compacted", manager.report().getIneligibleTopics(0).getTopic());
        manager.select(new TopicSelection(List.of(Pattern.compile("other"))));
        await(() -> status.partitions() == 0 && status.ineligibleTopics().isEmpty());
    }

    @Test
    void resumesAfterRegainingLeadership() throws InterruptedException {
        FakePartition partition = uploaded(10);
        partition.follow(2);
        await(() -> status.partitions() == 0);
        assertEquals(-1, status.storedEnd("t", 0));
        append(partition, random, 10);
        partition.lead(3);
        append(partition, random, 10);
        awaitUploaded(partition);
        assertLogUploaded(partition);
        stop();
        assertEquals(partition.end(), metrics.records(), "records are stored once");
    }

    @Test
    void theBacklogEndsWhereTheTailStarts() throws InterruptedException {
        FakePartition partition = lead(1).get(0);
        append(partition, random, 10);
        partition.holdsHighWatermark = true;
        append(partition, random, 10);
        start();
        await(() -> status.partitions() == 1 && status.lagRecords() == 0);
        assertLogUploaded(partition);
        stop();
        assertEquals(partition.end(), metrics.records(), "records are stored once");
    }

    @Test
    void reuploadsTruncatedOffsets() {
        FakePartition partition = uploaded(10);
        partition.follow(2);
        await(() -> status.partitions() == 0);
        partition.truncate(4);
        append(partition, random, 8);
        partition.lead(3);
        awaitUploaded(partition);
        assertLogUploaded(partition);
    }

    @Test
    void beginsWithinABatch() {
        FakePartition partition = lead(1).get(0);
        append(partition, random, 20);
        long middle = partition.batches().stream().filter(batch -> batch.lastOffset() > batch.baseOffset() + 1)
                .skip(2).findFirst().orElseThrow().lastOffset();
        partition.deleteRecords(middle);
        start();
        awaitUploaded(partition);
        assertLogUploaded(partition);
        assertEquals(0, metrics.skippedRecords(), "offsets below the log start must not count as skipped");
    }

    @Test
    void countsRecordsDeletedBeforeTheirUpload() {
        config.put("walbridge.backup.buffer.bytes", String.valueOf(4 << 20));
        FakePartition partition = lead(1).get(0);
        storage.down = true;
        append(partition, random, 60, 400_000);
        start();
        await(() -> metrics.failures() > 0);
        long deleted = partition.end();
        partition.deleteRecords(deleted);
        append(partition, random, 20);
        storage.down = false;
        await(() -> status.lagRecords() == 0 && status.bufferedBytes() == 0);
        long read = storage.stored.stream().mapToLong(section -> section.metadata().endOffset() + 1)
                .filter(end -> end <= deleted).max().orElse(0);
        assertTrue(read < deleted && metrics.skippedRecords() >= deleted - read,
                metrics.skippedRecords() + " of " + deleted + " counted, stored up to " + read);
        assertLogUploaded(partition);
    }

    @Test
    void closeFlushesTheBacklog() throws InterruptedException {
        storage.maxDelayMs = 20;
        List<FakePartition> partitions = lead(30);
        start();
        await(() -> status.partitions() == 30);
        partitions.forEach(partition -> append(partition, random, 10));
        manager.close(TIMEOUT, TIMEOUT);
        partitions.forEach(this::assertLogUploaded);
        assertTrue(storage.closed);
    }

    @Test
    void closeDoesNotWaitForAStorageThatIsDown() throws InterruptedException {
        FakePartition partition = lead(1).get(0);
        storage.down = true;
        ThreadGroup group = new ThreadGroup("upload"); // Inherited by the manager's threads.
        Thread starter = new Thread(group, this::start);
        starter.start();
        starter.join();
        append(partition, random, 10);
        await(() -> metrics.failures() > 0);
        manager.close(Duration.ofDays(1), Duration.ofDays(1));
        assertFalse(Thread.getAllStackTraces().keySet().stream()
                .anyMatch(thread -> thread.getThreadGroup() == group
                        && thread.getName().startsWith("walbridge-combiner")));
    }

    /** Simulates random appends, elections, truncation and retention, with 10% of uploads failing. */
    @Test
    void storedRangeIsDurableUnderRandomFaults() throws InterruptedException {
        storage.failures = 10;
        storage.maxDelayMs = 4;
        List<FakePartition> partitions = lead(6);
        int[] epochs = new int[partitions.size()];
        Arrays.fill(epochs, 1);
        start();
        for (int step = 0; step < Simulation.iterations(8_000); step++) {
            int i = random.nextInt(partitions.size());
            FakePartition partition = partitions.get(i);
            switch (random.nextInt(100)) {
                case 0 -> epochs[i] = followAndLeadAgain(partition, epochs[i]);
                case 1 -> partition.lead(++epochs[i]);
                case 2 -> partition.deleteRecords(partition.end() - random.nextInt(100));
                default -> partition.append(random, 2000);
            }
            if (step % 200 == 0) {
                assertStoredRangeUploaded(partition);
            }
            Thread.sleep(0, 500_000);
        }
        storage.failures = 0;
        await(() -> status.partitions() == partitions.size() && status.lagRecords() == 0);
        partitions.forEach(this::assertStoredRangeUploaded);
        partitions.forEach(this::assertLogUploaded);
    }
}
