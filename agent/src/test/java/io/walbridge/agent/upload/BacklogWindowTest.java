// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.upload;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import org.junit.jupiter.api.Test;

class BacklogWindowTest {
    private static final int MIB = 1 << 20;
    private static final long BUFFER = 16 * MIB;
    private static final long SECOND = 1_000_000_000;

    private final BacklogWindow window = new BacklogWindow(new UploadEngine.Limits(1, 1, 1, MIB, MIB, 1, BUFFER, BUFFER), 0, 0);

    @Test
    void growsToTheBufferOnAFastLink() {
        assertEquals(3 * MIB, window.bytes(0, 0, 0, false));
        assertEquals(15 * MIB, window.bytes(SECOND, 30 * MIB, 0, false));
        assertEquals(BUFFER, window.bytes(2 * SECOND, 130 * MIB, 0, false));
    }

    @Test
    void shrinksOnASlowLinkAndInAnOutage() {
        assertEquals(BUFFER, window.bytes(SECOND, 100 * MIB, 0, false));
        assertEquals(3 * MIB, window.bytes(2 * SECOND, 104 * MIB, 0, false));
        assertEquals(3 * MIB, window.bytes(60 * SECOND, 104 * MIB, 0, false));
    }

    @Test
    void yieldsToAPartitionThatNeedsMoreScans() {
        assertEquals(3 * MIB, window.bytes(SECOND, 100 * MIB, MIB, true));
    }

    /** A full link is divided in proportion to the bytes in flight, so 80 % of it take four times the window. */
    @Test
    void leavesNewRecordsMostOfAFullLink() {
        long tailBytes = 0;
        long backlogBytes = 0;
        for (int i = 1; i <= 10; i++) {
            backlogBytes = window.bytes(i * SECOND, i * 100L * MIB, tailBytes, false);
            tailBytes = Math.min(BUFFER, tailBytes + 2 * MIB);
        }
        assertTrue(tailBytes >= 4 * backlogBytes, backlogBytes + " bytes");
        assertEquals(6 * MIB, window.bytes(10 * SECOND, 1000L * MIB, 10 * MIB, false));
    }
}
