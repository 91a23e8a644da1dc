// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.backup;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.walbridge.agent.Simulation;
import io.walbridge.agent.broker.FakeBroker;
import io.walbridge.agent.broker.FakeBroker.Batch;
import io.walbridge.agent.broker.FakeBroker.FakePartition;
import io.walbridge.agent.broker.RecordBatches;
import io.walbridge.agent.upload.FakeStorage;
import io.walbridge.agent.upload.FakeStorage.Stored;
import io.walbridge.agent.upload.StorageConfig;
import io.walbridge.agent.upload.UploadMetrics;
import org.apache.kafka.common.TopicIdPartition;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.parallel.Execution;
import org.junit.jupiter.api.parallel.ExecutionMode;

import java.nio.ByteBuffer;
import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Random;
import java.util.Set;
import java.util.concurrent.Semaphore;
import java.util.function.BooleanSupplier;

/** Runs a BackupRun between an in-memory broker and in-memory storage. */
@Execution(ExecutionMode.CONCURRENT)
public abstract class UploadTest {
    static final Duration TIMEOUT = Duration.ofSeconds(30);

    protected final Random random = Simulation.random();
    protected final FakeBroker broker = new FakeBroker();
    protected final FakeStorage storage = new FakeStorage();
    protected final Map<String, String> config = new HashMap<>(Map.of("walbridge.backup.topics", "t.*"));
    protected UploadMetrics metrics;
    protected WatermarkCap cap = WatermarkCap.NONE;
    BackupRun manager;
    UploadStatus status;

    /** Simulates a broker start, without in-memory state from earlier ones. */
    protected void start() {
        var retained = new BackupRun.RetainedState();
        metrics = retained.metrics();
        manager = new BackupRun(new BackupConfig(config), broker, storage, cap, retained);
        status = manager.status();
        manager.start();
    }

    @AfterEach
    protected void stop() throws InterruptedException {
        if (manager != null) {
            manager.close(Duration.ZERO, TIMEOUT);
        }
    }

    void useThirdPartyStorage() {
        config.put(StorageConfig.CLASS_NAME, FakeStorage.class.getName());
    }

    void restart() throws InterruptedException {
        stop();
        start();
    }

    protected int uploadedPartitions() {
        return status.partitions();
    }

    protected long lagRecords() {
        return status.lagRecords();
    }

    protected long storedEnd(FakePartition partition) {
        return status.storedEnd(partition.id().topic(), partition.id().partition());
    }

    protected List<String> unrestorable() {
        return status.unrestorable().toList();
    }

    void awaitUploaded(FakePartition partition) {
        await(() -> status.storedEnd("t", partition.id().partition()) == partition.end());
    }

    protected List<FakePartition> lead(int count) {
        List<FakePartition> partitions = new ArrayList<>();
        for (int i = 0; i < count; i++) {
            FakePartition partition = broker.create("t", i);
            partition.lead(1);
            partitions.add(partition);
        }
        return partitions;
    }

    /** Starts the upload, and returns a fully uploaded partition. */
    FakePartition uploaded(int batches) {
        FakePartition partition = lead(1).get(0);
        append(partition, random, batches);
        start();
        awaitUploaded(partition);
        return partition;
    }

    /**
     * Runs a check while the running backup is far behind in a new partition of a topic, and waits for that partition's disk.
     * The partition must catch up afterwards.
     */
    protected void whileCatchingUpFromAColdDisk(String topic, Runnable check) {
        FakePartition lagging = broker.create(topic, 0);
        lagging.lead(1);
        await(lagging::hasListener);
        Semaphore disk = new Semaphore(1); // Only the first read returns.
        lagging.beforeRead = disk::acquireUninterruptibly;
        try {
            append(lagging, random, 30, 300_000);
            await(disk::hasQueuedThreads);
            check.run();
        } finally {
            disk.release(Integer.MAX_VALUE);
        }
        await(() -> storedEnd(lagging) == lagging.end());
    }

    public static void append(FakePartition partition, Random random, int batches) {
        append(partition, random, batches, 1000);
    }

    public static void append(FakePartition partition, Random random, int batches, int maxPayload) {
        for (int i = 0; i < batches; i++) {
            partition.append(random, maxPayload);
        }
    }

    /** Reads the stored end before the stored start, because both may advance concurrently. */
    protected void assertStoredRangeUploaded(FakePartition partition) {
        synchronized (partition) {
            long storedEnd = status.storedEnd("t", partition.id().partition());
            long storedStart = status.storedStarts().getOrDefault("t-" + partition.id().partition(), storedEnd);
            Set<ByteBuffer> stored = stored().getOrDefault(partition.id(), Set.of());
            for (Batch batch : partition.batches()) {
                assertTrue(batch.lastOffset() >= storedEnd || batch.baseOffset() < storedStart
                                || stored.contains(ByteBuffer.wrap(batch.bytes())),
                        () -> partition.id() + " lacks " + batch + " in the stored range " + storedStart + " to " + storedEnd);
            }
        }
    }

    protected void assertLogUploaded(FakePartition partition) {
        assertNull(firstMissing(partition), () -> "the backup lacks a batch of " + partition.id());
    }

    /** The first batch of the log that is not stored; null if there is none. */
    Batch firstMissing(FakePartition partition) {
        Set<ByteBuffer> stored = stored().getOrDefault(partition.id(), Set.of());
        return partition.batches().stream().filter(batch -> !stored.contains(ByteBuffer.wrap(batch.bytes())))
                .findFirst().orElse(null);
    }

    /** Returns the uploaded batches by partition, and checks each section against its metadata. */
    Map<TopicIdPartition, Set<ByteBuffer>> stored() {
        Map<TopicIdPartition, Set<ByteBuffer>> batches = new HashMap<>();
        for (Stored section : storage.stored) {
            List<RecordBatches.Run> runs = RecordBatches.split(ByteBuffer.wrap(section.bytes()));
            assertEquals(1, runs.size());
            RecordBatches.Run run = runs.get(0);
            assertEquals(section.bytes().length, run.bytes().remaining());
            assertEquals(section.metadata().startOffset(), run.baseOffset());
            assertEquals(section.metadata().endOffset(), run.lastOffset());
            assertEquals(section.metadata().maxTimestampMs(), run.maxTimestamp());
            assertEquals(section.metadata().leaderEpoch(), section.metadata().segmentLeaderEpochs().lastKey());
            assertTrue(section.metadata().segmentLeaderEpochs().containsKey(run.leaderEpoch()));
            assertTrue(section.metadata().segmentLeaderEpochs().values().stream()
                    .noneMatch(start -> start > run.baseOffset() && start <= run.lastOffset()),
                    "an epoch starts inside a section");
            Set<ByteBuffer> of = batches.computeIfAbsent(
                    section.metadata().remoteLogSegmentId().topicIdPartition(), id -> new HashSet<>());
            for (int at = 0; at < section.bytes().length; ) {
                int size = ByteBuffer.wrap(section.bytes()).getInt(at + 8) + 12;
                of.add(ByteBuffer.wrap(section.bytes(), at, size).slice());
                at += size;
            }
        }
        return batches;
    }

    public static void await(BooleanSupplier condition) {
        await(condition, TIMEOUT);
    }

    public static void await(BooleanSupplier condition, Duration timeout) {
        long deadline = System.nanoTime() + timeout.toNanos();
        while (!condition.getAsBoolean()) {
            assertTrue(System.nanoTime() < deadline, "timed out waiting for the condition");
            try {
                Thread.sleep(2);
            } catch (InterruptedException e) {
                throw new AssertionError(e);
            }
        }
    }

    /** Lets another leader replace the end of the log, and then takes the leadership back. Returns the new leader epoch. */
    int followAndLeadAgain(FakePartition partition, int epoch) {
        partition.follow(epoch + 1);
        partition.truncate(random.nextInt(4));
        append(partition, random, random.nextInt(4));
        partition.lead(epoch + 2);
        return epoch + 2;
    }
}
