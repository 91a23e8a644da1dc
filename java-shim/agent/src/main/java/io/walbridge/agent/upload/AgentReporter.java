// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.upload;

import io.walbridge.agent.broker.Broker;
import io.walbridge.agent.hook.KafkaVersion;
import io.walbridge.agent.worker.WorkerLoop;
import io.walbridge.proto.v1.AgentReport;
import io.walbridge.proto.v1.IneligiblePartition;
import org.apache.kafka.server.log.remote.storage.RemoteStorageException;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.Objects;

/**
 * Sends the upload's status to the daemon after each change, and every ten seconds, with the retention pins. Failures
 * are retried and only logged at debug level, because failed uploads already report the same causes.
 */
final class AgentReporter implements WorkerLoop.Step {
    private static final Duration POLL_INTERVAL = Duration.ofSeconds(1);
    private static final Duration PERIOD = Duration.ofSeconds(10);
    /** A report has to fit into one message. */
    private static final int MAX_NAMES = 1_000;

    private static final Logger LOG = LoggerFactory.getLogger(AgentReporter.class);

    private final Daemon daemon;
    private final Broker broker;
    private final AgentReport agent;
    private final RemoteWalManager manager;
    private final UploadMetrics metrics;
    /** The last report without its lag and pins, or null if sending it failed. */
    private AgentReport reported;
    private long reportedNanos;
    private long failedCopies;

    interface Daemon {
        void report(AgentReport report) throws RemoteStorageException;
    }

    AgentReporter(Daemon daemon, Broker broker, RemoteWalManager manager, UploadMetrics metrics) {
        this.daemon = daemon;
        this.broker = broker;
        this.manager = manager;
        this.metrics = metrics;
        agent = AgentReport.newBuilder()
                .setAgentVersion(Objects.requireNonNullElse(
                        AgentReporter.class.getPackage().getImplementationVersion(), "unknown"))
                .setKafkaVersion(KafkaVersion.get())
                .setDurableAcks(broker.hasDurableAcks())
                .build();
    }

    @Override
    public void runOnce() throws InterruptedException {
        reportIfDue(System.nanoTime());
        Thread.sleep(POLL_INTERVAL.toMillis());
    }

    void reportIfDue(long now) {
        UploadStatus status = manager.status();
        AgentReport.Builder report = agent.toBuilder().setPartitions(status.partitions());
        status.ineligibleTopics().entrySet().stream().sorted(Map.Entry.comparingByKey()).limit(MAX_NAMES)
                .map(topic -> IneligiblePartition.newBuilder().setTopic(topic.getKey()).setReason(topic.getValue()))
                .forEach(report::addIneligiblePartitions);
        status.unrestorable().limit(MAX_NAMES).forEach(report::addUnrestorable);
        status.blocked().limit(MAX_NAMES).forEach(report::addBlockedPartitions);
        List<Integer> live = broker.liveBrokers();
        if (live.stream().anyMatch(broker::supportsDurableAcks)) {
            live.stream().filter(id -> !broker.supportsDurableAcks(id)).sorted()
                    .forEach(report::addBrokersWithoutDurableAcks);
        }
        AgentReport withoutLag = report.build();
        // After a failed upload the daemon may have restarted and lost the report.
        long failed = metrics.failures();
        if (withoutLag.equals(reported) && failed == failedCopies && now - reportedNanos < PERIOD.toNanos()) {
            return;
        }
        reported = null;
        failedCopies = failed;
        manager.pins().ifPresent(report::setRetentionPins);
        try {
            daemon.report(report.setLagRecords(status.lagRecords()).build());
            reported = withoutLag;
            reportedNanos = now;
        } catch (RemoteStorageException e) {
            LOG.debug("Cannot send the agent report to the daemon", e);
        }
    }
}
