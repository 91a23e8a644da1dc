// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.backup;

/**
 * Limits the segment files that all copies hold open. A file that Kafka has replaced still takes disk space, and the broker needs its
 * file descriptors. Thread-safe.
 */
final class OpenSegments {
    static final long MAX_BYTES = 2L << 30;
    static final int MAX_FILES = 256;

    private long bytes;
    private int files;
    /** Whether a file did not fit in this round. No later one is then admitted, so that small files cannot keep a large one waiting. */
    private boolean isFull;

    /** Begins a round in which the copies ask for files, in their usual order. */
    synchronized void beginRound() {
        isFull = false;
    }

    /** Whether it is worth opening a file. */
    synchronized boolean mayAdmit() {
        return !isFull && files < MAX_FILES;
    }

    /** Counts a file and returns true, unless it exceeds the limits. */
    synchronized boolean tryAdmit(int fileBytes) {
        isFull |= bytes + fileBytes > MAX_BYTES;
        if (!mayAdmit()) {
            return false;
        }
        bytes += fileBytes;
        files++;
        return true;
    }

    synchronized void release(int fileBytes) {
        bytes -= fileBytes;
        files--;
    }
}
