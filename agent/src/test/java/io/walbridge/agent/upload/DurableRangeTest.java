// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.upload;

import static org.junit.jupiter.api.Assertions.assertEquals;

import io.walbridge.agent.Simulation;
import org.junit.jupiter.api.Test;

import java.util.BitSet;
import java.util.Random;

class DurableRangeTest {
    @Test
    void waitsForTheGapToClose() {
        DurableRange range = new DurableRange(10);
        range.stored(15, 20);
        assertEquals(10, range.end());
        range.stored(10, 15);
        assertEquals(20, range.end());
    }

    @Test
    void aLogStartBeyondAGapClosesIt() {
        DurableRange range = new DurableRange(0);
        range.stored(30, 40);
        range.logStart(35);
        assertEquals(40, range.end());
    }

    @Test
    void logStartBelowTheEndKeepsTheEnd() {
        DurableRange range = new DurableRange(0);
        range.stored(0, 40);
        range.logStart(35);
        assertEquals(40, range.end());
    }

    @Test
    void restartDiscardsEarlierRanges() {
        DurableRange range = new DurableRange(0);
        range.stored(0, 10);
        range.stored(20, 30);
        range.restart(50);
        assertEquals(50, range.start());
        assertEquals(50, range.end());
        range.stored(10, 20); // In flight during the restart.
        assertEquals(50, range.start());
        assertEquals(50, range.end());
        range.stored(50, 60);
        assertEquals(50, range.start());
        assertEquals(60, range.end());
    }

    /** Compares random overlapping ranges with a BitSet model. */
    @Test
    void agreesWithASetOfOffsets() {
        Random random = Simulation.random();
        for (int round = 0; round < 2000; round++) {
            int start = random.nextInt(20);
            DurableRange range = new DurableRange(start);
            BitSet stored = new BitSet();
            stored.set(0, start);
            for (int i = 0; i < 60; i++) {
                int from = random.nextInt(200);
                int to = from + 1 + random.nextInt(15);
                if (random.nextInt(20) == 0) {
                    range.logStart(from);
                    stored.set(0, from);
                } else {
                    range.stored(from, to);
                    stored.set(from, to);
                }
                assertEquals(stored.nextClearBit(0), range.end(), "after [" + from + ", " + to + ") of round " + round);
            }
        }
    }
}
