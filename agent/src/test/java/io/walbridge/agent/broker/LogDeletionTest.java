// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.broker;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertInstanceOf;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.walbridge.agent.hook.StockKafka;
import org.apache.kafka.common.compress.Compression;
import org.apache.kafka.common.errors.NotLeaderOrFollowerException;
import org.apache.kafka.common.record.MemoryRecords;
import org.apache.kafka.common.record.SimpleRecord;
import org.apache.kafka.common.utils.Utils;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.Arguments;
import org.junit.jupiter.params.provider.MethodSource;

import java.io.DataInputStream;
import java.io.IOException;
import java.lang.reflect.InvocationTargetException;
import java.nio.channels.Channels;
import java.nio.channels.SeekableByteChannel;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.FutureTask;
import java.util.concurrent.locks.LockSupport;
import java.util.concurrent.locks.ReentrantReadWriteLock;
import java.util.stream.Stream;

/**
 * Kafka takes an index that it cannot open for a failed disk, and halts the broker. So the agent must look up no offset in a log whose
 * files Kafka is renaming or has deleted. The tests use the real Partition and UnifiedLog of the newest Kafka, and in CI also
 * of the oldest.
 */
@Timeout(120)
class LogDeletionTest {
    private static final int SEGMENTS = 20;
    private static final int RACES = 20;
    private static final Map<StockKafka, ClassLoader> LOADERS = new ConcurrentHashMap<>();

    @TempDir
    private Path logDirectory;

    /** The agent's three ways to look up an offset. */
    enum Reader {
        /** The uploads of the relay and of the backup, and the verification of checkpoints. */
        RECORDS,
        /** The cap on a synchronous high watermark. */
        OFFSET_METADATA,
        /** The backlog of a compacted partition's copy. */
        SEGMENT_FILE;

        void lookUp(KafkaLeaderPartition leader, long offset) throws IOException {
            if (this == RECORDS) {
                assertEquals(offset, leader.read(offset, 1 << 20).getLong(0));
            } else if (this == SEGMENT_FILE) {
                Optional<SegmentFile> file = leader.openSegment(offset);
                if (file.isPresent()) {
                    try (SeekableByteChannel channel = file.get().channel()) {
                        assertEquals(offset, file.get().baseOffset());
                        assertEquals(offset, new DataInputStream(Channels.newInputStream(channel)).readLong());
                    }
                }
                assertTrue(file.isPresent() || !leader.isStillLeader());
            } else {
                leader.offsetMetadata(offset);
            }
        }
    }

    static Stream<Arguments> readers() {
        List<StockKafka> versions = StockKafka.underTest();
        return Stream.of(versions.get(0), versions.get(versions.size() - 1)).distinct()
                .flatMap(kafka -> Stream.of(Reader.values()).map(reader -> Arguments.of(kafka, reader)));
    }

    /** Each segment has one record, so that every lookup opens an index. */
    @BeforeEach
    void writeSegments() throws IOException {
        Path directory = Files.createDirectory(logDirectory.resolve(RealPartition.NAME));
        for (int offset = 0; offset < SEGMENTS; offset++) {
            MemoryRecords batch = MemoryRecords.withRecords(offset, Compression.NONE, 0, new SimpleRecord(1, new byte[1]));
            Files.write(directory.resolve("%020d.log".formatted(offset)), Utils.toArray(batch.buffer()));
        }
    }

    @ParameterizedTest
    @MethodSource("readers")
    void aDeletionDuringTheLookupsFailsNoDisk(StockKafka kafka, Reader reader) throws Throwable {
        run(kafka, "raceWithDeletion", reader);
    }

    @ParameterizedTest
    @MethodSource("readers")
    void aLookupWaitsForAChangeOfThePartition(StockKafka kafka, Reader reader) throws Throwable {
        run(kafka, "lookUpDuringDeletion", reader);
    }

    @ParameterizedTest
    @MethodSource("readers")
    void aLogThatHasMovedToAnotherDiskIsNotRead(StockKafka kafka, Reader reader) throws Throwable {
        run(kafka, "lookUpAfterMove", reader);
    }

    private void run(StockKafka kafka, String scenario, Reader reader) throws Throwable {
        Class<?> scenarios = LOADERS.computeIfAbsent(kafka, StockKafka::loaderWithAgent).loadClass(Scenarios.class.getName());
        Object instance = scenarios.getConstructor(Path.class, String.class).newInstance(logDirectory, reader.name());
        try {
            scenarios.getMethod(scenario).invoke(instance);
        } catch (InvocationTargetException e) {
            throw e.getCause();
        }
    }

    /** Runs in Kafka's class loader. */
    public static final class Scenarios {
        private final Path logDirectory;
        private final Reader reader;
        private final LogHooks hooks = new LogHooks(Scenarios.class.getClassLoader());

        public Scenarios(Path logDirectory, String reader) throws Exception {
            this.logDirectory = logDirectory;
            this.reader = Reader.valueOf(reader);
            new RealPartition(logDirectory).close(); // This builds the indexes. The next opening leaves them closed, as after a restart.
        }

        public void raceWithDeletion() throws Exception {
            int failedDisks = 0;
            for (int race = 0; race < RACES; race++) {
                try (RealPartition partition = new RealPartition(logDirectory)) {
                    KafkaLeaderPartition leader = partition.leader(hooks);
                    CountDownLatch isReading = new CountDownLatch(2);
                    FutureTask<Void> lookups = new FutureTask<>(() -> lookUpAll(leader, isReading));
                    new Thread(lookups).start();
                    isReading.await();
                    partition.delete();
                    partition.renameLogForDeletion();
                    Throwable failure = failureOf(lookups);
                    if (partition.hasDiskFailed()) {
                        failedDisks++;
                    } else if (failure != null) {
                        assertInstanceOf(NotLeaderOrFollowerException.class, failure);
                    }
                }
                Files.move(logDirectory.resolve(RealPartition.DELETED_NAME), logDirectory.resolve(RealPartition.NAME));
            }
            assertEquals(0, failedDisks, "deletions that failed the disk, of " + RACES);
        }

        private Void lookUpAll(KafkaLeaderPartition leader, CountDownLatch isReading) throws IOException {
            for (int offset = 0; offset < SEGMENTS; offset++) {
                isReading.countDown();
                reader.lookUp(leader, offset);
                LockSupport.parkNanos(200_000);
            }
            return null;
        }

        /** The lookup begins while the broker is still the leader, and ends in the middle of the rename. */
        public void lookUpDuringDeletion() throws Exception {
            try (RealPartition partition = new RealPartition(logDirectory)) {
                KafkaLeaderPartition leader = partition.leader(hooks);
                reader.lookUp(leader, 0);
                FutureTask<Void> lookup = new FutureTask<>(() -> {
                    reader.lookUp(leader, 1);
                    return null;
                });
                ReentrantReadWriteLock lock = partition.lock();
                lock.writeLock().lock();
                new Thread(lookup).start();
                while (!lock.hasQueuedThreads() && !lookup.isDone()) {
                    Thread.sleep(1);
                }
                partition.delete();
                moveFilesAway();
                lock.writeLock().unlock();

                assertInstanceOf(NotLeaderOrFollowerException.class, failureOf(lookup));
                assertFalse(partition.hasDiskFailed());
            }
        }

        /** The broker still leads the partition in the same epoch, but Kafka has deleted the old copy of the log. */
        public void lookUpAfterMove() throws Exception {
            try (RealPartition partition = new RealPartition(logDirectory)) {
                KafkaLeaderPartition leader = partition.leader(hooks);
                partition.replaceLog();
                moveFilesAway();

                assertThrows(NotLeaderOrFollowerException.class, () -> reader.lookUp(leader, 1));
                assertFalse(partition.hasDiskFailed());
            }
        }

        private void moveFilesAway() throws IOException {
            Files.move(logDirectory.resolve(RealPartition.NAME), logDirectory.resolve(RealPartition.DELETED_NAME));
        }

        /** Waits for a task, and returns its exception, or null. */
        private static Throwable failureOf(FutureTask<?> task) throws InterruptedException {
            try {
                task.get();
                return null;
            } catch (ExecutionException e) {
                return e.getCause();
            }
        }
    }
}
