// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.accounting;

import static org.junit.jupiter.api.Assertions.assertEquals;

import io.walbridge.agent.accounting.TrafficTable.Counter;
import io.walbridge.proto.v1.ClientBytes;
import io.walbridge.proto.v1.ClientTraffic;
import io.walbridge.proto.v1.Direction;
import io.walbridge.proto.v1.TrafficCounters;
import org.junit.jupiter.api.Test;

import java.time.Duration;
import java.util.Comparator;
import java.util.List;
import java.util.Locale;
import java.util.stream.Stream;

class TrafficTableTest {
    private long now;
    private final TrafficTable table = new TrafficTable(() -> now);

    private void produce(String topic, String client, long bytes) {
        table.entry(Direction.DIRECTION_PRODUCE, "a", topic, client).add(Counter.BYTES, bytes);
    }

    private List<String> largest(int n) {
        return table.entries().stream().sorted(Comparator.comparingLong(entry -> -entry.getCounters().getBytes())).limit(n)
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
        assertEquals(10_299_995 + 60_000, table.totals().get(0).getCounters().getBytes());
        assertEquals(TrafficTable.MAX_TEXT, table.entries().stream().mapToInt(entry -> entry.getClientId().length()).max().orElseThrow());
    }

    @Test
    void clientsThatHaveLeftMakeRoom() {
        for (int i = 0; i < TrafficTable.MAX_ENTRIES / 2 - 1; i++) {
            produce("t", "old-" + i, 1L << 40);
        }
        now += Duration.ofDays(1).toNanos();
        for (int i = 0; i < TrafficTable.MAX_ENTRIES; i++) {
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
    void windowReportsTheLastTenSeconds() {
        ClientWindow window = new ClientWindow();
        ClientTraffic.Builder traffic = null;
        for (int second = 0; second <= 30; second++) {
            produce("t", "remote", second <= 20 ? 1000 : 50);
            table.entry(Direction.DIRECTION_CONSUME, "b", "t", "local").add(Counter.AVOIDED_BYTES, 7);
            table.entry(Direction.DIRECTION_CONSUME, "", "t", "unknown").add(Counter.BYTES, 3);
            table.entry(Direction.DIRECTION_REPLICATE, "a", "t", "").add(Counter.BYTES, 9);
            traffic = window.add(table.totals(), "b", second * 1_000_000_000L);
        }
        assertEquals(ClientBytes.newBuilder().setProducedCrossAz(50).setConsumedAvoided(7).setUnknownZone(3).build(),
                traffic.getPerSecond());
    }
}
