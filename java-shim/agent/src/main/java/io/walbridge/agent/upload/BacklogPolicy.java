// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.upload;

import java.util.ArrayList;
import java.util.Comparator;
import java.util.List;

/** Chooses the partitions that skip to their log end when the upload backlog exceeds its limit. */
final class BacklogPolicy {
    private BacklogPolicy() {}

    /** A partition's unread bytes, up to the log end offset {@code end}. */
    record Backlog(WalPartition partition, long bytes, long end) {}

    /** Returns the largest backlogs, as few as possible, so that the others total at most max bytes. */
    static List<Backlog> choose(List<Backlog> all, long max) {
        List<Backlog> largestFirst = new ArrayList<>(all);
        largestFirst.sort(Comparator.comparingLong(Backlog::bytes).reversed());
        long left = all.stream().mapToLong(Backlog::bytes).sum();
        int chosen = 0;
        while (left > max) {
            left -= largestFirst.get(chosen).bytes();
            chosen++;
        }
        return largestFirst.subList(0, chosen);
    }
}
