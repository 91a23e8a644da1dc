// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.upload;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.walbridge.agent.kafka.FakeBroker.FakePartition;
import io.walbridge.proto.v1.RelayedTopic;
import io.walbridge.proto.v1.Routes;
import io.walbridge.proto.v1.SessionResponse;
import io.walbridge.shim.ProtoMapping;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;

import java.util.concurrent.atomic.AtomicInteger;

class RelayUploadTest extends UploadTest {
    private final FakePartition partition = broker.create("t", 0);
    private final RelayUpload upload = new RelayUpload(broker, () -> storage);

    @BeforeEach
    void relay() {
        partition.lead(1);
        partition.replicate();
        partition.append(random, 100);
        route(Routes.newBuilder()
                .addTopics(RelayedTopic.newBuilder().setTopicId(ProtoMapping.bytes(partition.id().topicId()))));
        await(partition::hasListener);
    }

    @AfterEach
    void close() {
        upload.close();
        await(() -> storage.closed);
        assertFalse(partition.hasListener());
    }

    private void route(Routes.Builder routes) {
        upload.update(SessionResponse.newBuilder().setLocalRoutes(routes).setUploadIntervalMicros(1000).build());
    }

    /** Appends a batch, and checks that the next upload has exactly that batch. */
    private void assertUploadsNextBatch() {
        storage.stored.clear();
        long start = partition.end();
        partition.append(random, 100);
        await(() -> !storage.stored.isEmpty());
        assertEquals(start, storage.stored.peek().metadata().startOffset());
        assertEquals(partition.end() - 1, storage.stored.peek().metadata().endOffset());
    }

    @Test
    void uploadsOnlyNewBatchesOfRelayedTopics() {
        FakePartition direct = broker.create("direct", 0);
        direct.lead(1);
        direct.replicate();
        assertUploadsNextBatch();
        assertUploadsNextBatch();
        assertTrue(storage.fromFiles.get() > 0);
        assertFalse(direct.hasListener());

        route(Routes.newBuilder());
        await(() -> !partition.hasListener());
    }

    @Test
    void followsLeadership() {
        partition.follow(2);
        await(() -> !partition.hasListener());
        partition.append(random, 100);
        partition.lead(3);
        await(partition::hasListener);
        assertUploadsNextBatch();
        assertEquals(3, storage.stored.peek().metadata().leaderEpoch());
    }

    @Test
    void doesNotRetry() {
        AtomicInteger failures = new AtomicInteger();
        storage.rejected = segment -> failures.incrementAndGet() == 1;
        partition.append(random, 100);
        await(() -> failures.get() > 0);
        assertUploadsNextBatch();
    }
}
