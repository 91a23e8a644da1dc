// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.durable;

import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertTrue;

import org.junit.jupiter.api.Test;

class MetadataFreshnessTest {
    private static final long MS = 1_000_000;

    private final MetadataFreshness freshness = new MetadataFreshness(0);

    @Test
    void isStaleDuringAGapAndWhileTheBrokerCatchesUp() {
        assertFalse(freshness.isCurrent(0));
        update(500, 3_000);
        assertTrue(freshness.isCurrent(5_000 * MS));
        assertFalse(freshness.isCurrent(5_001 * MS));
        update(20_000, 21_500);
        assertFalse(freshness.isCurrent(21_900 * MS));
        update(22_000, 22_000);
        assertTrue(freshness.isCurrent(22_000 * MS));
    }

    private void update(long fromMs, long toMs) {
        for (long ms = fromMs; ms <= toMs; ms += 500) {
            freshness.onUpdate(ms * MS);
        }
    }
}
