// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent;

import java.util.Random;

/** The seed and length of randomized tests. Set WALBRIDGE_SEED to replay the printed seed. */
public final class Simulation {
    private static final boolean IS_RELEASE_TIER = "release".equals(System.getenv("WALBRIDGE_TIER"));
    private static final long SEED = seed();

    private Simulation() {}

    public static Random random() {
        return new Random(SEED);
    }

    /** Returns the length of a simulation: {@code full} in the release tier, and otherwise a quarter of it. */
    public static int iterations(int full) {
        return IS_RELEASE_TIER ? full : full / 4;
    }

    private static long seed() {
        String given = System.getenv().getOrDefault("WALBRIDGE_SEED", "");
        long seed = given.isEmpty() ? System.nanoTime() : Long.parseUnsignedLong(given);
        System.out.println("WALBRIDGE_SEED=" + Long.toUnsignedString(seed));
        return seed;
    }
}
