// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.accounting;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertSame;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.walbridge.agent.ledger.Counter;
import io.walbridge.agent.ledger.Entry;
import io.walbridge.agent.ledger.Key;
import io.walbridge.agent.ledger.Ledger;
import io.walbridge.proto.v1.AgentResponse;
import io.walbridge.proto.v1.ClientBytes;
import io.walbridge.proto.v1.ClientTraffic;
import io.walbridge.proto.v1.Direction;
import io.walbridge.proto.v1.TrafficLedger;
import org.apache.kafka.common.Uuid;
import org.junit.jupiter.api.Test;

import java.io.IOException;
import java.net.InetAddress;
import java.util.Arrays;
import java.util.Map;
import java.util.Random;
import java.util.concurrent.TimeUnit;

/** Tests the parts of the accounting that need no broker. */
class AccountingTest {
    private long now;
    private int builds;

    private static Key client(Direction direction, String zone) {
        return new Key.Client(direction, zone, "t", "", "client", "", "");
    }

    @Test
    void windowReportsTheLastTenSeconds() {
        Ledger ledger = new Ledger(() -> now);
        Ledger.Names names = new Ledger.Names(Map.of(1, "a"), id -> "t");
        ClientWindow window = new ClientWindow();
        ClientTraffic traffic = null;
        for (int second = 0; second <= 30; second++) {
            ledger.entry(client(Direction.DIRECTION_PRODUCE, "a")).add(Counter.BYTES, second <= 20 ? 1000 : 50);
            ledger.entry(client(Direction.DIRECTION_CONSUME, "b")).add(Counter.AVOIDED_BYTES, 7);
            ledger.entry(client(Direction.DIRECTION_CONSUME, "")).add(Counter.BYTES, 3);
            ledger.entry(Key.Follower.direct(1, Uuid.ONE_UUID)).add(Counter.BYTES, 9);
            traffic = window.add(ledger.totals(names), "b", /* avoidedByKafka= */ second * 2L, /* isSelectorEnabled= */ second < 26,
                    second * 1_000_000_000L);
            assertEquals(second >= 26, traffic.hasSecondsSinceChange());
        }
        assertEquals(ClientBytes.newBuilder().setProducedCrossAz(50).setConsumedAvoided(7).setConsumedAvoidedByKafka(2)
                .setUnknownZone(3).build(), traffic.getPerSecond());
        assertEquals(4, traffic.getSecondsSinceChange());
    }

    @Test
    void accountIsBuiltOnDemandAndAtMostOnceASecond() throws IOException {
        AccountCache cache = new AccountCache(() -> TrafficLedger.newBuilder().setInstance(++builds).build(), () -> {}, () -> now);
        cache.refresh();
        assertTrue(AgentResponse.parseFrom(cache.get()).getPending());
        assertEquals(0, builds, "neither an idle thread nor a query builds it");

        for (int millis = 0; millis < 5000; millis++) {
            now = TimeUnit.MILLISECONDS.toNanos(millis);
            cache.get();
            cache.refresh();
        }
        assertEquals(5, AgentResponse.parseFrom(cache.get()).getLedger().getInstance());
        assertSame(cache.get(), cache.get());

        now += TimeUnit.SECONDS.toNanos(1);
        cache.refresh();
        assertEquals(5, builds);
        assertTrue(AgentResponse.parseFrom(cache.get()).getPending(), "an old account is not returned");
    }

    @Test
    void addressTakesPrecedenceOverRack() {
        InetAddress address = InetAddress.getLoopbackAddress();
        assertEquals("b", new Entry.Source(address, "b", "a", true).zone());
        assertEquals("a", new Entry.Source(address, "", "a", true).zone());
        assertEquals("", new Entry.Source(address, "", "typo", false).zone());
    }

    @Test
    void lingerMergesTheBatchesOfOneStream() {
        LingerModel model = new LingerModel();
        int merged = 0;
        for (int millis = -1000; millis < 1000; millis += 10) {
            merged += model.add(1, 200, millis) ? 1 : 0;
            assertFalse(model.add(1000 + 1000 + millis, 200, millis), "each batch is from another stream");
            assertFalse(model.add(-5, LingerModel.BATCH_BYTES / 2 + 1, millis), "two batches exceed batch.size");
        }
        assertEquals(180, merged);
    }

    @Test
    void gzipIsExtrapolatedFromTheStartOfABatch() {
        byte[] records = new byte[1 << 20];
        new Random(1).nextBytes(records);
        assertEquals(0, BatchSampler.savedByGzip(records));
        for (int i = 0; i < records.length; i += 8192) {
            Arrays.fill(records, i, i + 4096, (byte) 0);
        }
        assertEquals(0.5, (double) BatchSampler.savedByGzip(records) / records.length, 0.03);
    }
}
