// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.upload;

import io.walbridge.agent.broker.LeaderPartition;
import io.walbridge.agent.broker.RecordBatches;

/**
 * Complete record batches of one partition that are waiting for upload.
 *
 * @param from the first offset covered: below the base offset after a gap in the log, and above it if the log starts
 *     inside the first batch
 * @param inFile the location of the batches if they were not read into memory, otherwise null
 * @param reserved the bytes reserved from the {@link MemoryBudget}
 * @param since the approximate time of the oldest append in the same scan, in Unix milliseconds
 */
record WalSection(WalPartition partition, long from, RecordBatches.Run batches, LeaderPartition.FileRange inFile,
                  long reserved, long since) {
    /** Creates a section that refers to a file range. */
    static WalSection of(WalPartition partition, long from, LeaderPartition.FileRange inFile, long since) {
        RecordBatches.Run batches =
                new RecordBatches.Run(null, partition.leader().leaderEpoch(), from, inFile.end() - 1,
                inFile.maxTimestamp(), inFile.end() - from);
        return new WalSection(partition, from, batches, inFile, 0, since);
    }

    /** The offset after the last one covered. */
    long to() {
        return batches.lastOffset() + 1;
    }

    int sizeInBytes() {
        return inFile == null ? batches.bytes().remaining() : inFile.sizeInBytes();
    }
}
