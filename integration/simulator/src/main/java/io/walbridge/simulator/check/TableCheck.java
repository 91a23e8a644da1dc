// SPDX-License-Identifier: Apache-2.0
package io.walbridge.simulator.check;

import io.walbridge.simulator.observe.Invariant;
import io.walbridge.simulator.observe.Violations;
import io.walbridge.simulator.plan.Plan;
import io.walbridge.simulator.workload.History;
import io.walbridge.simulator.workload.SentRecord;
import org.apache.kafka.common.TopicPartition;

import java.util.List;
import java.util.Map;
import java.util.TreeMap;

/** Checks a partition of a compacted topic. Its replicas compact independently, so only the tables that they produce are equal. */
final class TableCheck {
    private final TopicPartition partition;
    private final List<SentRecord> sent;
    private final Violations violations;
    /** The id of each live key's latest record. */
    private final Map<Integer, Integer> expected = new TreeMap<>();
    /**
     * Stock Kafka also brings deleted keys back if a reader changes its replica, or pauses for delete.retention.ms. Leader changes and
     * outages cause both.
     */
    private final boolean mayKeepDeletedKeys;

    /** Call it only after all records have been acknowledged. */
    TableCheck(Plan plan, History history, TopicPartition partition, Violations violations) {
        this.partition = partition;
        this.violations = violations;
        sent = history.sent();
        mayKeepDeletedKeys = plan.affectsReplicas();
        sent.stream().filter(record -> record.partition().equals(partition)).forEach(record -> apply(record, expected));
    }

    /** Checks the records that a replica has, or that a consumer has received. */
    void check(String reader, List<History.Received> records) {
        Map<Integer, Integer> table = new TreeMap<>();
        long previousOffset = -1;
        for (History.Received received : records) {
            SentRecord record = sent.get(received.id());
            boolean isMisplaced = record.offset() >= 0 && record.offset() != received.offset();
            if (isMisplaced || received.offset() <= previousOffset) {
                violations.add(Invariant.COMPACTION, reader + " has " + record + " out of place, at offset " + received.offset());
            }
            previousOffset = received.offset();
            apply(record, table);
        }
        List<Integer> deletedKeys = table.keySet().stream().filter(key -> !expected.containsKey(key)).toList();
        if (!deletedKeys.isEmpty() && !mayKeepDeletedKeys) {
            violations.add(Invariant.COMPACTION, reader + " has the deleted keys " + deletedKeys + " of " + partition);
        }
        List<Integer> staleKeys = expected.keySet().stream().filter(key -> !expected.get(key).equals(table.get(key))).toList();
        if (!staleKeys.isEmpty()) {
            violations.add(Invariant.COMPACTION, reader + " lacks the latest values of the keys " + staleKeys + " of " + partition);
        }
    }

    static void apply(SentRecord record, Map<Integer, Integer> table) {
        if (record.isTombstone()) {
            table.remove(record.key());
        } else {
            table.put(record.key(), record.id());
        }
    }
}
