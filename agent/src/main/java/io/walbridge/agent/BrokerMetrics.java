// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent;

import io.walbridge.agent.backup.BackupMXBean;
import org.apache.kafka.common.MetricName;
import org.apache.kafka.common.metrics.Metrics;

import java.util.ArrayList;
import java.util.List;
import java.util.function.LongSupplier;

/** Registers the backup's metrics with the broker, so that every MetricsReporter receives them. */
final class BrokerMetrics implements AutoCloseable {
    private static final String GROUP = "walbridge-backup-metrics";

    private final Metrics registry;
    private final List<MetricName> added = new ArrayList<>();

    /** Registers all metrics, or none if it throws. */
    BrokerMetrics(Metrics registry, BackupMXBean backup) {
        this.registry = registry;
        try {
            add("enabled", "1 if the backup is running, otherwise 0", () -> backup.isEnabled() ? 1 : 0);
            add("upload-requests-total", "Successful upload requests", backup::getUploadRequests);
            add("failed-upload-requests-total", "Failed upload requests", backup::getFailedUploadRequests);
            add("sections-total", "Sections uploaded", backup::getSections);
            add("records-total", "Records uploaded", backup::getRecords);
            add("bytes-total", "Bytes of record batches uploaded", backup::getBytes);
            add("skipped-records-total", "Records skipped and missing from the backup", backup::getSkippedRecords);
            add("buffered-bytes", "Bytes read from the logs but not yet uploaded", backup::getBufferedBytes);
            add("lag-records", "Records not yet uploaded", backup::getLagRecords);
            add("partitions", "Partitions being uploaded", backup::getPartitions);
            add("stalled-partitions", "Synchronous partitions whose upload is stalled", backup::getStalledPartitions);
            add("ineligible-topics", "Selected topics that cannot be uploaded",
                    () -> backup.getIneligibleTopics().size());
        } catch (RuntimeException | Error e) {
            close();
            throw e;
        }
    }

    @Override
    public void close() {
        added.forEach(registry::removeMetric);
    }

    private void add(String name, String description, LongSupplier value) {
        MetricName metric = registry.metricName(name, GROUP, description);
        registry.addMetric(metric, (config, now) -> value.getAsLong());
        added.add(metric);
    }
}
