// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.upload;

import io.walbridge.agent.broker.RecordBatches;

/**
 * Complete record batches of one partition that are waiting for upload.
 *
 * @param from the first offset covered: below the base offset after a gap in the log, and above it if the log starts
 *     inside the first batch
 * @param budget the budget that the section's memory counts against
 * @param reserved the bytes reserved from that budget
 * @param since the approximate time of the oldest append in the same scan, in Unix milliseconds
 */
record WalSection(WalPartition partition, long from, RecordBatches.Run batches, MemoryBudget budget, long reserved,
                  long since) {
    /** The offset after the last one covered. */
    long to() {
        return batches.lastOffset() + 1;
    }

    int sizeInBytes() {
        return batches.bytes().remaining();
    }

    /** Returns the section's memory to its budget. Call it once, when the section is uploaded or abandoned. */
    void releaseMemory() {
        budget.release(reserved);
    }
}
