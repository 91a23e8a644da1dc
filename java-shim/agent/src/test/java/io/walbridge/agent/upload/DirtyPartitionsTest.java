// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.upload;

import static org.junit.jupiter.api.Assertions.assertTrue;

import io.walbridge.agent.broker.FakeBroker;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;

import java.time.Duration;
import java.util.ArrayList;
import java.util.TreeMap;

@Timeout(60)
class DirtyPartitionsTest {
    private final DirtyPartitions dirtyPartitions = new DirtyPartitions();

    @Test
    void lingerEndsWhenTheUploadIsIdle() throws InterruptedException {
        Thread lingering = new Thread(() -> dirtyPartitions.linger(Duration.ofDays(1)));
        lingering.start();
        dirtyPartitions.onUploadsDrained();
        lingering.join();
    }

    @Test
    void lingerContinuesWhilePartitionsAreDirty() {
        dirtyPartitions.drainTo(new ArrayList<>());
        FakeBroker.FakePartition partition = new FakeBroker().create("t", 0);
        dirtyPartitions.add(new UploadCursor(partition.leader(), new TreeMap<>(), dirtyPartitions, 0));
        dirtyPartitions.onUploadsDrained();
        long began = System.nanoTime();
        dirtyPartitions.linger(Duration.ofMillis(50));
        assertTrue(System.nanoTime() - began >= Duration.ofMillis(50).toNanos());
    }
}
