// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.upload;

import static org.junit.jupiter.api.Assertions.assertTrue;

import io.walbridge.agent.kafka.FakeBroker;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;

import java.time.Duration;
import java.util.ArrayList;
import java.util.TreeMap;

@Timeout(60)
class GrownPartitionsTest {
    private final GrownPartitions growth = new GrownPartitions();

    @Test
    void lingerEndsWhenTheUploadIsIdle() throws InterruptedException {
        Thread lingering = new Thread(() -> growth.linger(Duration.ofDays(1)));
        lingering.start();
        growth.allStored();
        lingering.join();
    }

    @Test
    void lingerContinuesWhilePartitionsAreDirty() {
        growth.drainTo(new ArrayList<>());
        FakeBroker.FakePartition partition = new FakeBroker().create("t", 0);
        growth.add(new WalPartition(partition.led(), false, new TreeMap<>(), growth, 0, null, null));
        growth.allStored();
        long began = System.nanoTime();
        growth.linger(Duration.ofMillis(50));
        assertTrue(System.nanoTime() - began >= Duration.ofMillis(50).toNanos());
    }
}
