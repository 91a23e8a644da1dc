// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.relay;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertTrue;

import org.junit.jupiter.api.Test;

import java.time.Duration;

class HeartbeatMonitorTest {
    private static final long TICK = Duration.ofMillis(50).toNanos();

    private final HeartbeatMonitor heartbeat = new HeartbeatMonitor(0);
    private long now;

    @Test
    void regularHeartbeatsPreventATimeout() {
        for (int i = 0; i < 100; i++) {
            if (i % 2 == 0) {
                heartbeat.record(now, Duration.ZERO);
            }
            assertFalse(tick());
        }
    }

    @Test
    void expiresAfterTheAdvertisedTimeout() {
        heartbeat.record(now, Duration.ZERO);
        for (int i = 0; i < 5; i++) {
            assertFalse(tick(), "after " + now);
        }
        assertEquals(TICK, heartbeat.nanosLeft(now));
        assertTrue(tick());
        assertTrue(tick(), "must stay expired");
        heartbeat.record(now, Duration.ZERO);
        assertFalse(tick(), "a heartbeat must reset the timeout");
        heartbeat.record(now, HeartbeatMonitor.MIN_TIMEOUT.multipliedBy(2));
        for (int i = 0; i < 11; i++) {
            assertFalse(tick(), "the longer timeout must apply");
        }
        assertTrue(tick());
    }

    /** After a GC pause the last heartbeat is old, although the daemon is healthy. */
    @Test
    void jvmPauseRestartsTheTimeout() {
        heartbeat.record(now, Duration.ZERO);
        assertFalse(tick());
        long due = now + TICK;
        now = due + Duration.ofSeconds(1).toNanos();
        assertFalse(heartbeat.isExpired(due, now));
        for (int i = 0; i < 5; i++) {
            assertFalse(tick(), "expired too early");
        }
        assertTrue(tick(), "expired too late");
    }

    private boolean tick() {
        now += TICK;
        return heartbeat.isExpired(now, now);
    }
}
