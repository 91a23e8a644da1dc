// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.backup;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.walbridge.agent.broker.FakeBroker.FakePartition;
import io.walbridge.agent.upload.UploadMetrics;
import io.walbridge.proto.v1.AgentReport;
import org.apache.kafka.server.log.remote.storage.RemoteStorageException;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;

import java.time.Duration;
import java.util.ArrayList;
import java.util.List;

@Timeout(60)
class AgentReporterTest extends UploadTest {
    private final List<AgentReport> reports = new ArrayList<>();
    private boolean unavailable;
    private FakePartition partition;
    private AgentReporter reporter;
    private long now = Long.MAX_VALUE - 5;

    @BeforeEach
    void begin() {
        partition = lead(1).get(0);
        FakePartition compacted = broker.create("t-compacted", 0);
        compacted.compact();
        compacted.lead(1);
        storage.down = true;
        append(partition, random, 3);
        start();
        await(() -> status.partitions() == 1 && !status.ineligibleTopics().isEmpty());
        reporter = new AgentReporter(report -> {
            if (unavailable) {
                throw new RemoteStorageException("away");
            }
            reports.add(report);
        }, manager, new UploadMetrics());
    }

    @Test
    void reportsTheUploadStatus() {
        reportIfDue(Duration.ZERO);
        AgentReport report = reports.get(0);
        assertEquals(1, report.getPartitions());
        assertEquals(partition.end(), report.getLagRecords());
        assertEquals("t-compacted", report.getIneligiblePartitions(0).getTopic());
        assertTrue(report.getIneligiblePartitions(0).getReason().contains("compacted"));
        assertEquals(List.of(partition.id().topic() + "-" + partition.id().partition()), report.getUnrestorableList());
        storage.down = false;
        await(() -> status.lagRecords() == 0);
        reportIfDue(Duration.ZERO);
        assertEquals(List.of(), reports.get(1).getUnrestorableList());
    }

    @Test
    void reportsAfterAChangeAndEveryTenSeconds() {
        reportIfDue(Duration.ZERO);
        reportIfDue(Duration.ofSeconds(9));
        assertEquals(1, reports.size());
        reportIfDue(Duration.ofSeconds(1));
        assertEquals(2, reports.size());
        lead(1);
        await(() -> status.partitions() == 2);
        reportIfDue(Duration.ZERO);
        assertEquals(2, reports.get(2).getPartitions());
    }

    @Test
    void retriesAFailedReport() {
        unavailable = true;
        reportIfDue(Duration.ZERO);
        unavailable = false;
        reportIfDue(Duration.ZERO);
        assertEquals(1, reports.size());
    }

    private void reportIfDue(Duration later) {
        now += later.toNanos();
        reporter.reportIfDue(now);
    }
}
