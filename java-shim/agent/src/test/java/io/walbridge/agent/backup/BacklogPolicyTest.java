// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.backup;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.walbridge.agent.Simulation;
import io.walbridge.agent.backup.BacklogPolicy.Backlog;
import org.junit.jupiter.api.Test;

import java.util.ArrayList;
import java.util.List;
import java.util.Random;

class BacklogPolicyTest {
    @Test
    void keepsABacklogWithinTheLimit() {
        assertEquals(List.of(), BacklogPolicy.choose(List.of(), 0));
        assertEquals(List.of(), BacklogPolicy.choose(unread(60, 40), 100));
    }

    @Test
    void skipsTheLargestBacklogsFirst() {
        List<Backlog> all = unread(10, 500, 30, 200);
        assertEquals(List.of(all.get(1), all.get(3)), BacklogPolicy.choose(all, 100));
        assertEquals(List.of(all.get(1)), BacklogPolicy.choose(all, 240));
    }

    @Test
    void skipsTheFewestPartitions() {
        Random random = Simulation.random();
        for (int round = 0; round < 1000; round++) {
            List<Backlog> all = new ArrayList<>();
            for (int i = random.nextInt(20); i > 0; i--) {
                all.add(new Backlog(null, random.nextInt(1000), i));
            }
            long max = random.nextInt(5000);
            List<Backlog> skip = BacklogPolicy.choose(all, max);
            long left = all.stream().mapToLong(Backlog::bytes).sum() - skip.stream().mapToLong(Backlog::bytes).sum();
            assertTrue(left <= max, () -> all + " less " + skip);
            assertTrue(skip.isEmpty() || left + skip.get(skip.size() - 1).bytes() > max, () -> all + " less " + skip);
        }
    }

    private static List<Backlog> unread(long... bytes) {
        List<Backlog> unread = new ArrayList<>();
        for (long each : bytes) {
            unread.add(new Backlog(null, each, 0));
        }
        return unread;
    }
}
