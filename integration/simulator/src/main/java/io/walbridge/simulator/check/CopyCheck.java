// SPDX-License-Identifier: Apache-2.0
package io.walbridge.simulator.check;

import io.walbridge.simulator.cluster.Cluster;
import io.walbridge.simulator.cluster.LocalReplica;
import io.walbridge.simulator.observe.Invariant;
import io.walbridge.simulator.observe.Violations;
import io.walbridge.simulator.runtime.VirtualTime;
import io.walbridge.simulator.storage.BackupStore;
import io.walbridge.simulator.workload.History;
import io.walbridge.simulator.workload.SentRecord;
import io.walbridge.simulator.workload.SentRecord.TransactionState;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.server.log.remote.storage.RemoteStorageException;

import java.time.Duration;
import java.util.ArrayList;
import java.util.Comparator;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.TreeMap;
import java.util.TreeSet;
import java.util.stream.Collectors;
import java.util.stream.Stream;

/**
 * Checks the backup of compacted topics (ADR 21). Whatever the buckets return at any time must give the table that a read_committed
 * consumer had at the same offset. The oracle is what the producers have sent, and has never been compacted. If the reader reports a
 * gap, that holds for the keys that were written after it.
 */
public final class CopyCheck {
    private final Cluster cluster;
    private final History history;
    private final BackupStore store;
    private final PromiseCheck promise;
    private final Violations violations;
    private final List<Sample> samples = new ArrayList<>();
    private final Map<TopicPartition, Sample> latest = new HashMap<>();
    /** The highest end of a copy that the buckets have returned for each partition. */
    private final Map<TopicPartition, Long> copiedEnds = new HashMap<>();

    /** What the buckets have returned for a partition at one time. */
    private record Sample(TopicPartition partition, Duration time, PartitionLog log, boolean isComplete) {}

    public CopyCheck(Cluster cluster, History history, BackupStore store, PromiseCheck promise, Violations violations) {
        this.cluster = cluster;
        this.history = history;
        this.store = store;
        this.promise = promise;
        this.violations = violations;
    }

    private List<TopicPartition> partitions() {
        return cluster.spec().topics().stream().flatMap(topic -> cluster.topics().partitionsOf(topic.name()).stream()).toList();
    }

    /** Reads each partition from the buckets. Their GC has no day of grace, so a wrong release shows at once. */
    public void sample() throws RemoteStorageException {
        for (TopicPartition partition : partitions()) {
            BackupStore.Export export = store.export(cluster.topics().idOf(partition.topic()), partition.partition());
            PartitionLog log = new PartitionLog(export.batches());
            latest.put(partition, new Sample(partition, VirtualTime.now(), log, export.isComplete()));
            samples.add(latest.get(partition));
            String gap = "the backup of " + partition + " lacks offset " + log.contiguousEnd();
            if (export.isComplete() && log.contiguousEnd() < log.endOffset()) {
                violations.addNow(Invariant.COPIES, gap + ", but counts as complete");
            }
            if (log.contiguousEnd() < copiedEnds.merge(partition, export.copiedEnd(), Math::max)) {
                violations.addNow(Invariant.COPIES, gap + ", which a complete copy had");
            }
            if (log.contiguousEnd() < promise.promisedEnd(partition)) {
                violations.addNow(Invariant.SYNC_EXPORT, gap + ", although offset " + (promise.promisedEnd(partition) - 1) + " is promised");
            }
        }
    }

    /** Describes the partitions whose backup does not reach their high watermark, or does not count as complete. */
    public List<String> findLaggards() {
        List<String> laggards = new ArrayList<>();
        for (TopicPartition partition : partitions()) {
            long committed = cluster.brokers().stream().flatMap(broker -> broker.replicaOf(partition).stream())
                    .mapToLong(LocalReplica::highWatermark).max().orElse(0);
            long stored = latest.containsKey(partition) ? latest.get(partition).log().contiguousEnd() : 0;
            if (stored < committed) {
                laggards.add("the backup of " + partition + " ends at offset " + stored + " of " + committed);
            } else if (stored > 0 && !latest.get(partition).isComplete()) {
                laggards.add("the backup of " + partition + " has all offsets, but does not count as complete");
            }
        }
        return laggards;
    }

    /** Checks all samples. Call it after all records have been acknowledged. */
    public void checkTables() {
        samples.stream().flatMap(this::findWrongKeys).findFirst().ifPresent(wrong -> violations.add(Invariant.COPIES, wrong));
        if (samples.stream().noneMatch(sample -> sample.log().hasEmptyBatch())) {
            violations.add(Invariant.COPIES, "no copy has had a cleaned segment");
        }
    }

    private Stream<String> findWrongKeys(Sample sample) {
        List<SentRecord> sent = history.sent();
        PartitionLog log = sample.log();
        // A former leader's last records may have been truncated since.
        long end = log.records(false).stream()
                .filter(stored -> sent.get(stored.id()).offset() >= 0 && sent.get(stored.id()).offset() != stored.offset())
                .mapToLong(History.Received::offset).min().orElse(log.endOffset());
        Map<Integer, Integer> stored = tableOf(log.records(true).stream().filter(record -> record.offset() < end).map(record -> sent.get(record.id())));
        List<SentRecord> committed = sent.stream()
                .filter(record -> record.partition().equals(sample.partition()) && record.offset() < end)
                .filter(record -> record.outcome() != TransactionState.ABORTED && log.outcomeAt(record.offset()) != TransactionState.OPEN)
                .sorted(Comparator.comparingLong(SentRecord::offset))
                .toList();
        Map<Integer, Integer> expected = tableOf(committed.stream());
        // Kafka returns no offset for some retries.
        Set<Integer> unknownKeys = sent.stream().filter(record -> record.offset() < 0).map(SentRecord::key).collect(Collectors.toSet());
        Set<Integer> wrongKeys = new TreeSet<>(stored.keySet());
        wrongKeys.addAll(expected.keySet());
        if (log.endOfLastGap() > 0) {
            wrongKeys.retainAll(committed.stream().filter(record -> record.offset() >= log.endOfLastGap()).map(SentRecord::key).toList());
        }
        wrongKeys.removeIf(key -> unknownKeys.contains(key) || stored.getOrDefault(key, -1).equals(expected.get(key)));
        return wrongKeys.stream().map(key -> "at " + sample.time() + ", the backup of " + sample.partition() + " up to offset " + end
                + " has record " + stored.get(key) + " for key " + key + ", instead of " + expected.get(key) + "; the producers sent "
                + sent.stream().filter(record -> record.key() == key && record.partition().equals(sample.partition()))
                        .map(record -> record.id() + " at offset " + record.offset() + " " + record.outcome()).toList());
    }

    /** Maps each live key to the id of its record. */
    private static Map<Integer, Integer> tableOf(Stream<SentRecord> records) {
        Map<Integer, Integer> table = new TreeMap<>();
        records.forEach(record -> TableCheck.apply(record, table));
        return table;
    }
}
