// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.retention;

import java.nio.ByteBuffer;
import java.time.Duration;
import java.util.concurrent.ThreadLocalRandom;

/** Builds extents without checksums. */
public final class Extents {
    private Extents() {}

    /** Returns an extent in the given time window. */
    public static byte[] in(int incarnation, long minute) {
        long openedMs = Duration.ofMinutes(minute).toMillis() + ThreadLocalRandom.current().nextInt(60_000);
        return ByteBuffer.allocate(48).put(0, (byte) 1).putInt(8, incarnation)
                .putLong(12, openedMs << 16 | ThreadLocalRandom.current().nextInt(1 << 16)).array();
    }

    public static long minute(byte[] extent) {
        return TimeWindow.of(extent).minute();
    }
}
