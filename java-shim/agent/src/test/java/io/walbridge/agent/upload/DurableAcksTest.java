// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.upload;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.walbridge.agent.kafka.Broker.Backpressure;
import io.walbridge.agent.kafka.FakeBroker.FakePartition;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;

/** Records are acknowledged to acks=all producers only once they are durable. */
@Timeout(60)
class DurableAcksTest extends UploadTest {
    @BeforeEach
    void enableDurableAcks() {
        broker.durableAcks = true;
    }

    @Test
    void acknowledgesUploadedRecords() {
        FakePartition partition = lead(1).get(0);
        start();
        await(() -> manager.getPartitions() == 1);
        for (int i = 0; i < 100; i++) {
            append(partition, random, 1 + random.nextInt(3));
            assertWalRangeUploaded(partition);
            assertTrue(partition.acknowledged <= manager.walEnd("t", 0));
        }
        await(() -> partition.acknowledged == partition.end());
        assertLogUploaded(partition);
    }

    @Test
    void withholdsAcksDuringAnOutage() {
        FakePartition partition = lead(1).get(0);
        start();
        append(partition, random, 3);
        await(() -> partition.acknowledged == partition.end());
        long before = partition.end();
        storage.down = true;
        append(partition, random, 3);
        await(() -> metrics.failures() > 2);
        assertEquals(before, partition.acknowledged);
        storage.down = false;
        await(() -> partition.acknowledged == partition.end());
    }

    @Test
    void largeBacklogStaysUnacknowledgedInTheNextEpoch() {
        FakePartition partition = lead(1).get(0);
        storage.down = true;
        start();
        await(() -> partition.acknowledged == 0);
        append(partition, random, 30, 100_000);
        partition.lead(2);
        long before = metrics.failures();
        await(() -> metrics.failures() > before + 3);
        assertEquals(0, partition.leader().highWatermark(), "records that are not durable are visible");
        storage.down = false;
        await(() -> partition.acknowledged == partition.end());
        assertLogUploaded(partition);
    }

    /** Producers do not wait for a backlog that was acknowledged while the upload was disabled. */
    @Test
    void suspendsDurableAcksWhileCatchingUp() {
        config.put("walbridge.upload.max.backlog.bytes", "1000000");
        FakePartition partition = lead(1).get(0);
        start();
        append(partition, random, 3);
        await(() -> partition.acknowledged == partition.end());
        partition.follow(2);
        await(() -> manager.getPartitions() == 0);
        partition.leader().releaseAcks();
        append(partition, random, 50, 100_000);
        storage.down = true;
        partition.lead(3);
        await(() -> metrics.failures() > 0);
        assertEquals(-1, partition.acknowledged);
        storage.down = false;
        await(() -> partition.acknowledged == partition.end());
    }

    @Test
    void suspendsDurableAcksDuringTheInitialUpload() {
        config.put("remote.wal.log.manager.combiner.thread.pool.size", "1");
        FakePartition partition = lead(1).get(0);
        append(partition, random, 50, 500_000);
        storage.down = true;
        start();
        await(() -> metrics.failures() > 0);
        assertEquals(-1, partition.acknowledged);
        storage.down = false;
        await(() -> partition.acknowledged == partition.end());
    }

    @Test
    void logIsRestorableOnlyOnceDurableAcksApply() {
        config.put("remote.wal.log.manager.combiner.thread.pool.size", "1");
        config.put("walbridge.upload.max.request.bytes", "100000");
        storage.maxDelayMs = 5;
        FakePartition partition = lead(1).get(0);
        append(partition, random, 40, 100_000);
        long first = partition.end();
        start();
        await(() -> {
            if (manager.walEnd("t", 0) < first + 100) {
                append(partition, random, 5, 100_000); // Keeps the upload behind the log end.
            }
            boolean restorable = manager.getPartitions() == 1 && manager.unrestorable().findAny().isEmpty();
            assertTrue(!restorable || partition.acknowledged >= 0, "restorable while durable acks are suspended");
            return restorable;
        });
    }

    @Test
    void doesNotCapReplicatedPartitions() {
        FakePartition partition = lead(1).get(0);
        start();
        await(() -> partition.acknowledged == 0);
        partition.replicate();
        await(() -> partition.acknowledged == -1);
        append(partition, random, 5);
        await(() -> manager.getPartitions() == 1 && manager.getLagRecords() == 0);
        assertEquals(-1, partition.acknowledged);
    }

    @Test
    void rejectsProducersWhileTheBacklogIsTooLarge() {
        config.put("walbridge.upload.max.backlog.bytes", "10000");
        FakePartition partition = lead(1).get(0);
        start();
        await(() -> partition.acknowledged == 0);
        storage.down = true;
        append(partition, random, 5);
        assertEquals(Backpressure.NONE, broker.backpressure);
        append(partition, random, 50);
        await(() -> broker.backpressure == Backpressure.REJECT_ACKS_ALL);
        broker.freeBytes = 10_000; // Retention cannot delete records above the high watermark.
        await(() -> broker.backpressure == Backpressure.REJECT_ALL);
        storage.down = false;
        await(() -> broker.backpressure == Backpressure.NONE && partition.acknowledged == partition.end());
    }
}
