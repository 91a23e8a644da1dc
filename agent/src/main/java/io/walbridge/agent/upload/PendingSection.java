// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.upload;

import io.walbridge.agent.broker.RecordBatches;

/**
 * Complete record batches of one partition and one leader epoch, which are in memory and wait for their upload.
 *
 * @param from the first offset that the section covers. It is below the first batch's base offset after a gap in the
 *     log, and above it if the log starts inside that batch.
 * @param highWatermark the partition's high watermark just before the batches were read
 * @param budget the budget that the section's memory counts against
 * @param reservedBytes the section's share of that budget
 */
public record PendingSection(UploadCursor partition, long from, RecordBatches.Run batches, long highWatermark,
        MemoryBudget budget, long reservedBytes) {
    /** Returns the offset after the last one that the section covers. */
    public long to() {
        return batches.lastOffset() + 1;
    }

    public int sizeInBytes() {
        return batches.bytes().remaining();
    }

    /** Returns the section's memory to its budget. Call it once, when the section is uploaded or abandoned. */
    void releaseMemory() {
        budget.release(reservedBytes);
    }
}
