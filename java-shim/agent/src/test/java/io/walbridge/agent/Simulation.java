// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent;

import java.util.Random;

/** The seed and length of randomized tests. Set WALBRIDGE_SEED to replay the printed seed. */
public final class Simulation {
    public static final boolean SOAK = "soak".equals(System.getenv("WALBRIDGE_TIER"));
    private static final long SEED = seed();

    private Simulation() {}

    public static Random random() {
        return new Random(SEED);
    }

    /** Returns the length of a simulation: {@code soak} if WALBRIDGE_TIER=soak, otherwise a quarter of it. */
    public static int iterations(int soak) {
        return SOAK ? soak : soak / 4;
    }

    private static long seed() {
        String given = System.getenv().getOrDefault("WALBRIDGE_SEED", "");
        long seed = given.isEmpty() ? System.nanoTime() : Long.parseUnsignedLong(given);
        System.out.println("WALBRIDGE_SEED=" + Long.toUnsignedString(seed));
        return seed;
    }
}
