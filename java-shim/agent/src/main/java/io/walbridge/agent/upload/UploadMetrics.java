// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.upload;

import java.util.List;
import java.util.concurrent.atomic.LongAdder;

/** Upload counters since the broker started. Thread-safe. */
final class UploadMetrics {
    private final LongAdder copies = new LongAdder();
    private final LongAdder failures = new LongAdder();
    private final LongAdder sections = new LongAdder();
    private final LongAdder records = new LongAdder();
    private final LongAdder bytes = new LongAdder();
    private final LongAdder skippedRecords = new LongAdder();
    private final LongAdder skippedBytes = new LongAdder();
    private volatile boolean failing;

    void copied(List<StoredSection> stored) {
        copies.increment();
        for (StoredSection uploaded : stored) {
            WalSection section = uploaded.section();
            sections.increment();
            records.add(section.batches().records());
            bytes.add(section.sizeInBytes());
        }
        failing = false;
    }

    void failed() {
        failures.increment();
        failing = true;
    }

    /** Counts records that will never be uploaded. The size is 0 if they were deleted from the log. */
    void skipped(long records, long bytes) {
        skippedRecords.add(records);
        skippedBytes.add(bytes);
    }

    /** Counts the records of an abandoned section that will not be read again. */
    void skipped(long records, WalSection section) {
        if (records > 0) {
            skipped(records, section.sizeInBytes());
        }
    }

    /** Whether the most recently completed upload request failed. */
    boolean isFailing() {
        return failing;
    }

    long copies() {
        return copies.sum();
    }

    long failures() {
        return failures.sum();
    }

    long sections() {
        return sections.sum();
    }

    long records() {
        return records.sum();
    }

    long bytes() {
        return bytes.sum();
    }

    long skippedRecords() {
        return skippedRecords.sum();
    }

    long skippedBytes() {
        return skippedBytes.sum();
    }
}
