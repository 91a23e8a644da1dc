// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.retention;

import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.walbridge.agent.Simulation;
import org.junit.jupiter.api.Test;

import java.util.ArrayList;
import java.util.List;
import java.util.Random;

class WindowIndexTest {
    private final Random random = Simulation.random();

    private record Section(long to, long minute) {}

    /** Uploads complete out of order, are retried, and may go to objects that were opened earlier. */
    @Test
    void neverUnpinsRetainedOffsets() {
        for (int run = 0; run < Simulation.iterations(2_000); run++) {
            WindowIndex log = new WindowIndex();
            List<Section> sections = new ArrayList<>();
            long start = 0;
            for (int step = 0; step < 200; step++) {
                long to = Math.max(1, step * 5 - random.nextInt(40));
                long minute = Math.max(0, step - random.nextInt(5));
                sections.add(new Section(to, minute));
                log.add(to, minute(minute));
                if (random.nextInt(5) == 0) {
                    start = Math.max(start, step * 5L - random.nextInt(400));
                    log.trimBefore(start);
                }
                assertKeeps(log, sections, start);
            }
            log.trimBefore(1_000);
            assertNull(log.oldest());
        }
    }

    private static void assertKeeps(WindowIndex log, List<Section> sections, long start) {
        long oldest = sections.stream().filter(section -> section.to() > start).mapToLong(Section::minute).min()
                .orElse(Long.MAX_VALUE);
        assertTrue(oldest == Long.MAX_VALUE || log.oldest() != null && log.oldest().minute() <= oldest,
                () -> "minute " + oldest + " must be pinned, but " + log.oldest() + " is the oldest pin");
        assertTrue(log.steps().size() <= WindowIndex.MAX_STEPS);
    }

    @Test
    void boundsExcessRetention() {
        WindowIndex log = new WindowIndex();
        int week = 7 * 24 * 60;
        for (long now = 1; now < 5 * week; now++) {
            log.add(now, minute(now));
            log.trimBefore(now - week);
            long oldest = log.oldest().minute();
            assertTrue(oldest > now - week - week / 6, "after " + now + " minutes minute " + oldest + " is still kept");
        }
        log.addOpenEnd(minute(5 * week)); // Simulates a broker restart.
        long scanStart = log.from(5 * week - 3).minute();
        assertTrue(scanStart > 5 * week - 5, "recovery would scan from minute " + scanStart + " onwards");
    }

    private static TimeWindow minute(long minute) {
        return TimeWindow.of(Extents.in(1, minute));
    }
}
