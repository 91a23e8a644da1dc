// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.selector;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertTrue;

import org.junit.jupiter.api.Test;

class ShortPollTest {
    private static final long MS = 1_000_000;

    private final ShortPoll poll = new ShortPoll();

    @Test
    void theShortestWaitGrowsWithThePartitions() {
        assertEquals(3, poll.maxWaitMs(500, 0, 1));
        assertEquals(20, poll.maxWaitMs(500, 0, 200));
        assertEquals(500, poll.maxWaitMs(500, 0, 10_000));
        assertEquals(1, poll.maxWaitMs(1, 0, 1));
    }

    @Test
    void aStuckHighWatermarkCausesFewExtraFetches() {
        int extraFetches = 0;
        for (long waitedMs = 0; waitedMs < 60_000; ) {
            waitedMs += poll.maxWaitMs(500, waitedMs * MS, 1);
            extraFetches += poll.onResponse(false) ? 1 : 0;
        }
        assertEquals(5, extraFetches);
    }

    @Test
    void aShortenedFetchWithRecordsIsNotExtra() {
        assertEquals(3, poll.maxWaitMs(500, 0, 1));
        assertFalse(poll.onResponse(true));
    }

    @Test
    void nearlyEveryRecordGetsOneExtraFetch() {
        int records = 10_000;
        int extraFetches = 0;
        for (int record = 0; record < records; record++) {
            poll.onResponse(true);
            if (poll.maxWaitMs(500, 0, 1) < 500) {
                poll.onResponse(false);
                extraFetches++;
            }
        }
        assertEquals(0.95 * records, extraFetches, 15, "95 % of the records, and the initial budget");
    }

    @Test
    void fetchesLessThanDouble() {
        int fetches = 10_000;
        int extraFetches = 0;
        for (int i = 0; i < fetches; i++) {
            poll.maxWaitMs(500, 0, 1);
            extraFetches += poll.onResponse(false) ? 1 : 0;
        }
        assertTrue(extraFetches < fetches / 2, extraFetches + " extra fetches");
    }
}
