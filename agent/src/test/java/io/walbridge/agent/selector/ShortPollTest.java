// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.selector;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertTrue;

import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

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
        assertEquals(6, extraFetches);
    }

    @Test
    void aShortenedFetchWithRecordsIsNotExtra() {
        assertEquals(3, poll.maxWaitMs(500, 0, 1));
        assertFalse(poll.onResponse(true));
    }

    @Test
    void everyRecordGetsItsExtraFetches() {
        for (int record = 0; record < 10_000; record++) {
            assertEquals(3, poll.maxWaitMs(500, 0, 1));
            poll.onResponse(false);
            assertEquals(6, poll.maxWaitMs(500, 3 * MS, 1));
            poll.onResponse(false);
        }
    }

    /** Each fetch has a cost for each partition of its fetcher. In the worst case, a new wait begins before every fetch. */
    @ParameterizedTest
    @ValueSource(ints = {100, 1000, 4000})
    void extraFetchesVisitAtMost10000PartitionsPerSecond(int partitions) {
        int fetchesPerSecond = 1000 / poll.maxWaitMs(500, 0, partitions);
        assertTrue(fetchesPerSecond * partitions <= 10_000, fetchesPerSecond + " fetches per second");
    }
}
