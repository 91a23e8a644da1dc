// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.ledger;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.walbridge.proto.v1.Direction;
import io.walbridge.proto.v1.TrafficCounters;
import io.walbridge.proto.v1.TrafficEntry;
import io.walbridge.proto.v1.TrafficLedger;
import org.apache.kafka.common.Uuid;
import org.junit.jupiter.api.Test;

import java.time.Duration;
import java.util.Comparator;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.stream.Stream;

class LedgerTest {
    private static final Ledger.Names NAMES = new Ledger.Names(Map.of(2, "b"), id -> "orders");

    private long now;
    private final Ledger ledger = new Ledger(() -> now);

    private void produce(String topic, String client, long bytes) {
        ledger.entry(new Key.Client(Direction.DIRECTION_PRODUCE, "a", topic, "alice", client, "kgo", "1")).add(Counter.BYTES, bytes);
    }

    private List<String> largest(int n) {
        return ledger.entries(NAMES).stream().sorted(Comparator.comparingLong(entry -> -entry.getCounters().getBytes())).limit(n)
                .map(entry -> entry.getClientId() + " " + entry.getCounters().getBytes()).toList();
    }

    @Test
    void keepsTheLargestEntriesAndExactTotals() {
        for (int i = 0; i < 100_000; i++) {
            produce("topic-" + i % 10_000, i + "x".repeat(1000), 100 + i % 7);
            if (i % 1000 == 0) {
                for (int heavy = 1; heavy <= 3; heavy++) {
                    produce("topic-0", "heavy-" + heavy, 100 * heavy);
                }
            }
        }
        assertEquals(List.of("heavy-3 30000", "heavy-2 20000", "heavy-1 10000"), largest(3));
        assertEquals(10_299_995 + 60_000, ledger.totals(NAMES).get(0).getCounters().getBytes());
        assertEquals(Key.MAX_TEXT, ledger.entries(NAMES).stream().mapToInt(entry -> entry.getClientId().length()).max().orElseThrow());
    }

    @Test
    void limitsTheSizeOfTheEntries() {
        String longText = "\u4e00".repeat(Key.MAX_TEXT);
        produce("t", "heavy", 1_000_000);
        for (int i = 0; i < 8000; i++) {
            var key = new Key.Client(Direction.DIRECTION_PRODUCE, "a", "t".repeat(249), longText, i + longText, longText, longText);
            ledger.entry(key).add(Counter.BYTES, 1 + i);
        }
        assertEquals(0, ledger.evictions());

        List<TrafficEntry> entries = ledger.entries(NAMES);
        assertTrue(TrafficLedger.newBuilder().addAllEntries(entries).build().getSerializedSize() <= 1 << 20);
        assertTrue(entries.size() > 250, "only the entries that do not fit are evicted");
        assertTrue(ledger.evictions() > 0, "a reader must learn that the entries are incomplete");
        assertEquals(List.of("heavy 1000000"), largest(1));
        assertEquals(1_000_000 + 8000 * 8001 / 2, ledger.totals(NAMES).get(0).getCounters().getBytes());
    }

    @Test
    void clientsThatHaveLeftMakeRoom() {
        for (int i = 0; i < Ledger.MAX_ENTRIES / 2 - 1; i++) {
            produce("t", "old-" + i, 1L << 40);
        }
        now += Duration.ofDays(1).toNanos();
        for (int i = 0; i < Ledger.MAX_ENTRIES; i++) {
            produce("t", "new-" + i, 1 + i);
        }
        assertEquals(List.of("new-8191 8192"), largest(1));
    }

    @Test
    void countersAreInTheOrderOfTheirFields() {
        assertEquals(Stream.of(Counter.values()).map(counter -> counter.ordinal() + 1 + counter.name()).toList(),
                TrafficCounters.getDescriptor().getFields().stream()
                        .map(field -> field.getNumber() + field.getName().toUpperCase(Locale.ROOT)).toList());
    }

    @Test
    void replicationIsDrainedOnceEvenIfItsEntryIsEvicted() {
        Key.Follower large = Key.Follower.inline(2, new Uuid(1, 1), "catch_up");
        Key.Follower small = Key.Follower.direct(2, new Uuid(1, 2));
        ledger.entry(large).add(Counter.BYTES, 1_000_000);
        ledger.entry(small).add(Counter.BYTES, 1);
        assertEquals(Map.of(large, new Replicated(1_000_000, 0, 0), small, new Replicated(1, 0, 0)), ledger.drainReplication());

        ledger.entry(large).add(Counter.BYTES, 5);
        ledger.entry(small).add(Counter.BYTES, 2);
        for (int i = 0; i < Ledger.MAX_ENTRIES; i++) {
            produce("t", "client-" + i, 100);
        }
        assertEquals(Map.of(large, new Replicated(5, 0, 0), small.total(), new Replicated(2, 0, 0)), ledger.drainReplication());
        assertEquals(Map.of(), ledger.drainReplication());

        TrafficEntry entry = ledger.entries(NAMES).stream().filter(each -> each.getFollowerId() == 2).findAny().orElseThrow();
        assertEquals("b orders catch_up 1000005",
                entry.getZone() + " " + entry.getTopic() + " " + entry.getReason() + " " + entry.getCounters().getBytes());
    }
}
