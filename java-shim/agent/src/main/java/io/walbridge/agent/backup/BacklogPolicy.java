// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.backup;

import io.walbridge.agent.upload.UploadCursor;

import java.util.ArrayList;
import java.util.Comparator;
import java.util.List;

/** Chooses the partitions that skip their unread records when the upload backlog exceeds its limit. */
final class BacklogPolicy {
    private BacklogPolicy() {}

    /** The unread bytes of a partition, and the offset at which they end. */
    record Backlog(UploadCursor partition, long bytes, long endOffset) {}

    /** Returns the largest backlogs, as few as possible, so that the other backlogs total at most maxBytes. */
    static List<Backlog> choose(List<Backlog> backlogs, long maxBytes) {
        List<Backlog> largestFirst = new ArrayList<>(backlogs);
        largestFirst.sort(Comparator.comparingLong(Backlog::bytes).reversed());
        long remainingBytes = backlogs.stream().mapToLong(Backlog::bytes).sum();
        int chosen = 0;
        while (remainingBytes > maxBytes) {
            remainingBytes -= largestFirst.get(chosen).bytes();
            chosen++;
        }
        return largestFirst.subList(0, chosen);
    }
}
