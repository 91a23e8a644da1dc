// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.upload;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.walbridge.agent.broker.FakeBroker;
import io.walbridge.agent.broker.FakeBroker.FakePartition;
import io.walbridge.agent.hook.Stubs;
import io.walbridge.agent.worker.LogThrottle;
import org.apache.kafka.common.errors.NotLeaderOrFollowerException;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;

import java.time.Duration;
import java.util.ArrayList;
import java.util.Collection;
import java.util.List;
import java.util.Map;
import java.util.Random;

class RLMWalTaskTest {
    private static final int READ_BYTES = 1000;

    private final FakePartition log = new FakeBroker().create("t", 0);
    private final SectionQueue queue = new SectionQueue(10);
    private final MemoryBudget budget = new MemoryBudget(READ_BYTES);
    private UploadCursor cursor;

    @BeforeEach
    void append() {
        log.lead(0);
        log.append(new Random(1), 100);
        cursor = new UploadCursor(log.leader(), log.leader().epochHistory(), new DirtyPartitions(), 0);
    }

    private void read() {
        new RLMWalTask(List.of(cursor), READ_BYTES, READ_BYTES, queue, budget, new UploadMetrics(), new LogThrottle(Duration.ZERO)).run();
    }

    @Test
    @SuppressWarnings("serial")
    void aSectionThatCannotBeQueuedIsReadAgain() throws Exception {
        Stubs.setFields(queue, Map.of("queue", new ArrayList<PendingSection>() {
            @Override
            public boolean addAll(Collection<? extends PendingSection> sections) {
                throw new OutOfMemoryError("injected");
            }
        }));
        assertThrows(OutOfMemoryError.class, this::read);
        assertEquals(0, cursor.nextOffset());
        assertTrue(cursor.isReadable(System.nanoTime()));
        assertEquals(0, budget.reservedBytes());
    }

    /** The log has moved to another disk, and the next refresh replaces the cursor. */
    @Test
    void aReplacedLogIsNeitherCorruptNorReadInALoop() {
        log.beforeRead = () -> {
            throw new NotLeaderOrFollowerException("injected");
        };
        long before = System.nanoTime();
        read();
        assertTrue(cursor.rejection().isEmpty());
        assertFalse(cursor.isReadable(before + Duration.ofMillis(999).toNanos()));
    }
}
