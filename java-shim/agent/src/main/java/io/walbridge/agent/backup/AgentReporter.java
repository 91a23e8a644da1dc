// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.backup;

import io.walbridge.agent.hook.KafkaVersion;
import io.walbridge.agent.upload.UploadMetrics;
import io.walbridge.agent.worker.WorkerLoop;
import io.walbridge.proto.v1.AgentReport;
import io.walbridge.proto.v1.IneligiblePartition;
import org.apache.kafka.server.log.remote.storage.RemoteStorageException;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

import java.time.Duration;
import java.util.Map;
import java.util.Objects;

/**
 * Sends the backup's status and the retention pins to the daemon, after each change of the status and every ten seconds.
 * A failed report is retried, and only logged at debug level, because failed uploads already report the same causes.
 */
final class AgentReporter implements WorkerLoop.Step {
    private static final Duration POLL_INTERVAL = Duration.ofSeconds(1);
    /** The longest time between two reports. */
    private static final Duration PERIOD = Duration.ofSeconds(10);
    /** The maximum length of each list of names, so that a report fits into one message. */
    private static final int MAX_NAMES = 1_000;

    private static final Logger LOG = LoggerFactory.getLogger(AgentReporter.class);

    private final Daemon daemon;
    private final BackupRun manager;
    private final UploadMetrics metrics;
    /** The fields that never change. */
    private final AgentReport versions;
    /** The status in the last report, or null if that report failed. */
    private AgentReport reportedStatus;
    private long reportedNanos;
    /** The number of failed uploads at the last report. */
    private long reportedFailures;
    /** Whether a report has named a topic that walbridge.backup.sync.topics selects. */
    private boolean hasReportedSyncTopic;

    /** The daemon's ReportAgent RPC. */
    interface Daemon {
        void report(AgentReport report) throws RemoteStorageException;
    }

    AgentReporter(Daemon daemon, BackupRun manager, UploadMetrics metrics) {
        this.daemon = daemon;
        this.manager = manager;
        this.metrics = metrics;
        String agentVersion = AgentReporter.class.getPackage().getImplementationVersion();
        versions = AgentReport.newBuilder()
                .setAgentVersion(Objects.requireNonNullElse(agentVersion, "unknown"))
                .setKafkaVersion(KafkaVersion.get())
                .build();
    }

    @Override
    public void runOnce() throws InterruptedException {
        reportIfDue(System.nanoTime());
        Thread.sleep(POLL_INTERVAL.toMillis());
    }

    synchronized void reportIfDue(long nowNanos) {
        AgentReport status = describeStatus();
        long failures = metrics.failures();
        // After a failed upload, the daemon may have restarted and lost the last report.
        boolean hasChanged = !status.equals(reportedStatus) || failures != reportedFailures;
        if (!hasChanged && nowNanos - reportedNanos < PERIOD.toNanos()) {
            return;
        }
        reportedStatus = null;
        reportedFailures = failures;
        hasReportedSyncTopic |= status.getSyncPartitionsCount() > 0
                || status.getIneligiblePartitionsList().stream().anyMatch(IneligiblePartition::getSyncSelected);
        AgentReport.Builder report = status.toBuilder();
        manager.pins().ifPresent(report::setRetentionPins);
        report.setLagRecords(manager.status().lagRecords());
        try {
            daemon.report(report.build());
            reportedStatus = status;
            reportedNanos = nowNanos;
        } catch (RemoteStorageException e) {
            LOG.debug("Cannot send the agent report to the daemon", e);
        }
    }

    /** Sends the last report of a backup that has stopped, so that the daemon does not keep alerting about deselected topics. */
    synchronized void reportStop() {
        if (hasReportedSyncTopic) {
            reportIfDue(System.nanoTime());
        }
    }

    /** Returns a report without the lag and the retention pins. Both change all the time, so their changes cause no report. */
    private AgentReport describeStatus() {
        UploadStatus status = manager.status();
        AgentReport.Builder report = versions.toBuilder().setPartitions(status.partitions());
        status.ineligibleTopics().entrySet().stream()
                .sorted(Map.Entry.comparingByKey())
                .limit(MAX_NAMES)
                .map(topic -> IneligiblePartition.newBuilder()
                        .setTopic(topic.getKey())
                        .setReason(topic.getValue())
                        .setSyncSelected(manager.cap().selects(topic.getKey())))
                .forEach(report::addIneligiblePartitions);
        status.unrestorable().limit(MAX_NAMES).forEach(report::addUnrestorable);
        manager.syncPartitions().stream().limit(MAX_NAMES).forEach(report::addSyncPartitions);
        return report.build();
    }
}
