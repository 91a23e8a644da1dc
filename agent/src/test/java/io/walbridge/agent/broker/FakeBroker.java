// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.broker;

import org.apache.kafka.common.TopicIdPartition;
import org.apache.kafka.common.Uuid;
import org.apache.kafka.common.errors.OffsetOutOfRangeException;

import java.io.ByteArrayOutputStream;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.channels.FileChannel;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.StandardOpenOption;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.NavigableMap;
import java.util.NavigableSet;
import java.util.Objects;
import java.util.Optional;
import java.util.Random;
import java.util.Set;
import java.util.TreeMap;
import java.util.TreeSet;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.atomic.AtomicLong;
import java.util.concurrent.atomic.AtomicReference;
import java.util.function.LongUnaryOperator;
import java.util.function.UnaryOperator;
import java.util.stream.Collectors;

/** An in-memory broker with appends, leader elections, truncation and retention. */
public final class FakeBroker implements Broker {
    private final List<FakePartition> partitions = new CopyOnWriteArrayList<>();
    private final AtomicLong leadershipVersion = new AtomicLong();
    private final AtomicReference<Runnable> onLeadershipChange = new AtomicReference<>();
    public volatile long epoch = 5;
    public final Set<Uuid> deletedTopics = ConcurrentHashMap.newKeySet();
    public volatile Map<Uuid, Path> logDirectories = Map.of();
    public volatile boolean started = true;
    public volatile boolean replaced;
    public final Map<String, Map<String, String>> overrides = new ConcurrentHashMap<>();
    public final Map<String, String> topicDefaults = new ConcurrentHashMap<>();
    public volatile Runnable beforeLeadershipVersion = () -> {};

    public FakePartition create(String topic, int partition) {
        FakePartition created = new FakePartition(new TopicIdPartition(Uuid.randomUuid(), partition, topic),
                this::leadershipChanged);
        partitions.add(created);
        return created;
    }

    /** Creates the partition that follows another one in its topic. */
    public FakePartition addPartition(FakePartition previous) {
        TopicIdPartition id = new TopicIdPartition(previous.id.topicId(), previous.id.partition() + 1, previous.id.topic());
        FakePartition created = new FakePartition(id, this::leadershipChanged);
        partitions.add(created);
        return created;
    }

    @Override
    public String clusterId() {
        return "fake";
    }

    @Override
    public int id() {
        return 1;
    }

    @Override
    public String rack() {
        return "zone-a";
    }

    @Override
    public long epoch() {
        return epoch;
    }

    @Override
    public long leadershipVersion() {
        beforeLeadershipVersion.run();
        return leadershipVersion.get();
    }

    @Override
    public void onLeadershipChange(Runnable listener) {
        onLeadershipChange.set(listener);
    }

    @Override
    public void removeOnLeadershipChange(Runnable listener) {
        onLeadershipChange.compareAndSet(listener, null);
    }

    private void leadershipChanged() {
        leadershipVersion.incrementAndGet();
        Runnable listener = onLeadershipChange.get();
        if (listener != null) {
            listener.run();
        }
    }

    @Override
    public List<LeaderPartition> leaderPartitions() {
        return partitions.stream().map(FakePartition::leader).filter(LeaderPartition::isStillLeader).toList();
    }

    @Override
    public List<LeaderPartition> leaderPartitions(Set<Uuid> topics) {
        return leaderPartitions().stream().filter(leader -> topics.contains(leader.id().topicId())).toList();
    }

    @Override
    public Set<Uuid> topicIds() {
        return partitions.stream().map(partition -> partition.id.topicId()).filter(id -> !deletedTopics.contains(id))
                .collect(Collectors.toSet());
    }

    @Override
    public List<String> topicNames() {
        return partitions.stream().map(partition -> partition.id.topic()).distinct().filter(name -> topicId(name) != null).toList();
    }

    @Override
    public Uuid topicId(String name) {
        return partitions.stream().map(FakePartition::id).filter(id -> id.topic().equals(name) && !deletedTopics.contains(id.topicId()))
                .map(TopicIdPartition::topicId).findFirst().orElse(null);
    }

    @Override
    public Map<String, String> topicOverrides(String topic) {
        return overrides.getOrDefault(topic, Map.of());
    }

    @Override
    public Map<String, String> topicDefaults() {
        return topicDefaults;
    }

    @Override
    public int replicationFactor(String topic) {
        return 3;
    }

    @Override
    public int partitionCount(Uuid topic) {
        if (deletedTopics.contains(topic)) {
            return 0;
        }
        return partitions.stream().filter(partition -> partition.id.topicId().equals(topic))
                .mapToInt(partition -> partition.id.partition() + 1).max().orElse(0);
    }

    @Override
    public List<Integer> liveBrokers() {
        return List.of(id());
    }

    @Override
    public Map<Uuid, Path> logDirectories() {
        return logDirectories;
    }

    @Override
    public boolean hasStarted() {
        return started && epoch >= 0;
    }

    @Override
    public boolean isReplaced() {
        return replaced;
    }

    @Override
    public long metadataOffset() {
        return epoch + leadershipVersion.get();
    }

    @Override
    public Object records(ByteBuffer batches) {
        return batches;
    }

    public record Batch(long baseOffset, long lastOffset, int leaderEpoch, byte[] bytes) {}

    public static final class FakePartition {
        private final TopicIdPartition id;
        private final Runnable leadershipChanged;
        private final List<Batch> log = new ArrayList<>();
        private final NavigableMap<Integer, Long> epochHistory = new TreeMap<>();
        private int leaderEpoch = -1;
        private boolean leader;
        private long logStart;
        private boolean compacted;
        private boolean replicated;
        private long tierEnd;
        private long localStart;
        private long highWatermark;
        /** Whether the high watermark rises only with {@link #acknowledge}. */
        public volatile boolean holdsHighWatermark;
        /** Whether each batch is in its own log segment, at whose end a read stops. */
        public volatile boolean rollsAfterEachBatch;
        /** Reads end before this offset, as Kafka's do before a batch whose length is corrupt. */
        public volatile long unreadableFrom = Long.MAX_VALUE;
        /** The next entry of Kafka's index after unreadableFrom, from which reads succeed again. */
        public volatile long readableFrom = Long.MAX_VALUE;
        /** Runs where Kafka would retry the partition's delayed requests. */
        public volatile Runnable onCompleteDelayedRequests = () -> {};
        /** Runs before each read of the log, without the partition's lock. */
        public volatile Runnable beforeRead = () -> {};
        public volatile LongUnaryOperator startOfAbortedTransactions = offset -> offset;
        /** Runs before and after each opening of a segment file, without the partition's lock. */
        public volatile Runnable aroundOpen = () -> {};
        /** The size that each opened file claims to have, or 0 for its real one. */
        public volatile int claimedFileSize;
        public final List<SegmentFile> openedFiles = new CopyOnWriteArrayList<>();
        private final NavigableSet<Long> segmentBases = new TreeSet<>(Set.of(0L));
        private final List<Runnable> onAppend = new CopyOnWriteArrayList<>();

        private FakePartition(TopicIdPartition id, Runnable leadershipChanged) {
            this.id = id;
            this.leadershipChanged = leadershipChanged;
        }

        public synchronized void lead(int epoch) {
            leaderEpoch = epoch;
            epochHistory.put(epoch, end());
            leader = true;
            leadershipChanged.run();
        }

        public synchronized void follow(int epoch) {
            leader = false;
            leaderEpoch = epoch;
            leadershipChanged.run();
        }

        public synchronized void compact() {
            compacted = true;
        }

        public synchronized void stopCompacting() {
            compacted = false;
        }

        /** A replica that has fetched a cleaned log lacks the epochs without a surviving batch. */
        public synchronized void forgetEpochsBefore(int epoch) {
            epochHistory.headMap(epoch).clear();
        }

        public synchronized void roll() {
            segmentBases.add(end());
        }

        /** Appends a batch of one record, whose payload is a text. */
        public synchronized void appendText(String text) {
            append(new Batch(end(), end(), leaderEpoch, Batches.batch(end(), 1, leaderEpoch, 0, text.getBytes(StandardCharsets.UTF_8))));
        }

        /** Merges all segments but the active one, like a pass of the cleaner. The filter returns null for a batch that it removes. */
        public synchronized void clean(UnaryOperator<Batch> filter) {
            long activeBase = segmentBases.last();
            log.replaceAll(batch -> batch.lastOffset() < activeBase ? filter.apply(batch) : batch);
            log.removeIf(Objects::isNull);
            segmentBases.removeIf(base -> base > 0 && base < activeBase);
        }

        private synchronized SegmentFile open(long offset) throws IOException {
            long base = segmentBases.floor(offset);
            long end = Objects.requireNonNullElse(segmentBases.higher(offset), Long.MAX_VALUE);
            Path path = Files.createTempFile("segment", ".log");
            FileChannel channel = FileChannel.open(path, StandardOpenOption.READ, StandardOpenOption.WRITE, StandardOpenOption.DELETE_ON_CLOSE);
            for (Batch batch : log) {
                if (batch.baseOffset() >= base && batch.baseOffset() < end) {
                    channel.write(ByteBuffer.wrap(batch.bytes()));
                }
            }
            SegmentFile file = new SegmentFile(channel, base, claimedFileSize > 0 ? claimedFileSize : (int) channel.size(), end());
            openedFiles.add(file);
            return file;
        }

        public synchronized void replicate() {
            replicated = true;
            leadershipChanged.run();
        }

        public synchronized void removeReplicas() {
            replicated = false;
            leadershipChanged.run();
        }

        /** Copies the records below offset to tiered storage; 0 disables it. */
        public synchronized void tier(long offset) {
            tierEnd = offset;
            leadershipChanged.run();
        }

        /** Deletes the local copy of the records in tiered storage. */
        public synchronized void deleteTieredLocally() {
            localStart = tierEnd;
        }

        public synchronized boolean hasListener() {
            return !onAppend.isEmpty();
        }

        /** Appends a batch in the current epoch, as leader or follower. */
        public synchronized void append(Random random, int maxPayload) {
            byte[] bytes = Batches.random(random, end(), leaderEpoch, maxPayload);
            append(new Batch(end(), end() + ByteBuffer.wrap(bytes).getInt(23), leaderEpoch, bytes));
        }

        /** Appends a batch of one record with the given size. */
        public synchronized void appendBytes(int bytes) {
            append(new Batch(end(), end(), leaderEpoch, Batches.batch(end(), 1, leaderEpoch, 0, new byte[bytes - Batches.HEADER])));
        }

        public synchronized void appendOldFormat(int messages) {
            for (int i = 0; i < messages; i++) {
                append(new Batch(end(), end(), leaderEpoch, Batches.oldFormat(end())));
            }
        }

        /** Removes a batch, as log compaction does. */
        public synchronized void remove(Batch batch) {
            log.remove(batch);
        }

        private void append(Batch batch) {
            epochHistory.putIfAbsent(leaderEpoch, end());
            log.add(batch);
            if (!holdsHighWatermark) {
                highWatermark = end();
            }
            if (leader) {
                onAppend.forEach(Runnable::run);
            }
        }

        /** Drops the last batches, as a follower does. */
        public synchronized void truncate(int batches) {
            for (int i = 0; i < batches && !log.isEmpty() && last().baseOffset() >= logStart; i++) {
                log.remove(log.size() - 1);
            }
            epochHistory.values().removeIf(start -> start >= end());
        }

        /** Like DeleteRecords, may move the log start into a batch. */
        public synchronized void deleteRecords(long before) {
            logStart = Math.max(logStart, Math.min(before, end()));
            Map.Entry<Integer, Long> first =
                    epochHistory.entrySet().stream().filter(epoch -> epoch.getValue() <= logStart)
                    .reduce((earlier, later) -> later).orElse(null);
            if (first != null) {
                epochHistory.headMap(first.getKey(), false).clear();
                epochHistory.put(first.getKey(), logStart);
            }
            log.removeIf(batch -> batch.lastOffset() < logStart && batch != last());
        }

        public synchronized long end() {
            return Math.max(segmentBases.last(), log.isEmpty() ? logStart : Math.max(logStart, last().lastOffset() + 1));
        }

        public synchronized List<Batch> batches() {
            return log.stream().filter(batch -> batch.lastOffset() >= logStart).toList();
        }

        public TopicIdPartition id() {
            return id;
        }

        public synchronized LeaderPartition leader() {
            return new FakeLeader(this, leaderEpoch);
        }

        /** Raises the high watermark to an offset. */
        public synchronized void acknowledge(long offset) {
            highWatermark = Math.max(highWatermark, Math.min(offset, end()));
        }

        private Batch last() {
            return log.get(log.size() - 1);
        }
    }

    public record FakeLeader(FakePartition partition, int leaderEpoch) implements LeaderPartition {
        @Override
        public TopicIdPartition id() {
            return partition.id;
        }

        @Override
        public boolean isStillLeader() {
            synchronized (partition) {
                return partition.leader && partition.leaderEpoch == leaderEpoch;
            }
        }

        @Override
        public boolean isCurrent() {
            return isStillLeader();
        }

        @Override
        public long logStartOffset() {
            synchronized (partition) {
                return partition.logStart;
            }
        }

        @Override
        public long logEndOffset() {
            return partition.end();
        }

        @Override
        public long highWatermark() {
            synchronized (partition) {
                return partition.highWatermark;
            }
        }

        @Override
        public long localLogStartOffset() {
            synchronized (partition) {
                return Math.max(partition.logStart, partition.localStart);
            }
        }

        @Override
        public long firstUntieredOffset() {
            synchronized (partition) {
                return Math.max(localLogStartOffset(), partition.tierEnd);
            }
        }

        @Override
        public long startOfAbortedTransactions(long offset) {
            return partition.startOfAbortedTransactions.applyAsLong(offset);
        }

        @Override
        public boolean isReplicated() {
            synchronized (partition) {
                return partition.replicated;
            }
        }

        @Override
        public ByteBuffer read(long offset, int maxBytes) {
            partition.beforeRead.run();
            synchronized (partition) {
                if (offset < localLogStartOffset() || offset > partition.end()) {
                    throw new OffsetOutOfRangeException("offset " + offset);
                }
                ByteArrayOutputStream read = new ByteArrayOutputStream();
                int limit = 0;
                for (Batch batch : partition.log) {
                    if (batch.lastOffset() >= offset && (batch.lastOffset() < partition.unreadableFrom || offset >= partition.readableFrom)) {
                        limit = limit == 0 ? Math.max(maxBytes, batch.bytes().length) : limit;
                        read.write(batch.bytes(), 0, Math.min(batch.bytes().length, limit - read.size()));
                        if (partition.rollsAfterEachBatch) {
                            break;
                        }
                    }
                }
                return ByteBuffer.wrap(read.toByteArray());
            }
        }

        @Override
        public Optional<SegmentFile> openSegment(long offset) throws IOException {
            partition.aroundOpen.run();
            SegmentFile file = partition.open(offset);
            partition.aroundOpen.run();
            return Optional.of(file);
        }

        @Override
        public long startOfSegment(long offset) {
            synchronized (partition) {
                return Math.max(partition.segmentBases.floor(offset), localLogStartOffset());
            }
        }

        @Override
        public long sizeInBytes() {
            return partition.batches().stream().mapToLong(batch -> batch.bytes().length).sum();
        }

        @Override
        public void completeDelayedRequests() {
            partition.onCompleteDelayedRequests.run();
        }

        @Override
        public void onAppend(Runnable listener) {
            synchronized (partition) {
                partition.onAppend.add(listener);
            }
        }

        @Override
        public void removeOnAppend(Runnable listener) {
            synchronized (partition) {
                partition.onAppend.remove(listener);
            }
        }

        @Override
        public NavigableMap<Integer, Long> epochHistory() {
            synchronized (partition) {
                return new TreeMap<>(partition.epochHistory);
            }
        }

        @Override
        public Uuid logDirId() {
            return Uuid.ZERO_UUID;
        }

        @Override
        public int segmentBytes() {
            return 1 << 20;
        }

        @Override
        public Object configVersion() {
            return isCompacted();
        }

        @Override
        public boolean isCompacted() {
            synchronized (partition) {
                return partition.compacted;
            }
        }
    }
}
