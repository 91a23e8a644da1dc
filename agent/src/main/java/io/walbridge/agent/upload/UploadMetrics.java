// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.upload;

import java.util.List;
import java.util.concurrent.atomic.LongAdder;

/** The counters of an upload. One instance can outlive several engines. Thread-safe. */
public final class UploadMetrics {
    private final LongAdder requests = new LongAdder();
    private final LongAdder failures = new LongAdder();
    private final LongAdder sections = new LongAdder();
    private final LongAdder records = new LongAdder();
    private final LongAdder bytes = new LongAdder();
    private final LongAdder skippedRecords = new LongAdder();
    private volatile boolean isFailing;

    void recordSuccess(List<StoredSection> storedSections) {
        requests.increment();
        for (StoredSection stored : storedSections) {
            PendingSection section = stored.section();
            sections.increment();
            records.add(section.batches().records());
            bytes.add(section.sizeInBytes());
        }
        isFailing = false;
    }

    void recordFailure() {
        failures.increment();
        isFailing = true;
    }

    /** Counts records that left the log before they were uploaded. */
    void recordSkipped(long recordCount) {
        skippedRecords.add(recordCount);
    }

    /** Whether the most recently completed request failed. */
    public boolean isFailing() {
        return isFailing;
    }

    /** Returns the number of successful requests. */
    public long requests() {
        return requests.sum();
    }

    /** Returns the number of failed requests. */
    public long failures() {
        return failures.sum();
    }

    public long sections() {
        return sections.sum();
    }

    public long records() {
        return records.sum();
    }

    public long bytes() {
        return bytes.sum();
    }

    public long skippedRecords() {
        return skippedRecords.sum();
    }
}
