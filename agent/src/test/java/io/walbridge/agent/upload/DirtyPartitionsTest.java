// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.upload;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import com.sun.management.ThreadMXBean;
import io.walbridge.agent.broker.FakeBroker;
import io.walbridge.agent.broker.LeaderPartition;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;

import java.lang.management.ManagementFactory;
import java.util.HashSet;
import java.util.List;
import java.util.Set;
import java.util.TreeMap;
import java.util.concurrent.CompletableFuture;
import java.util.stream.Stream;

@Timeout(60)
class DirtyPartitionsTest {
    private static final LeaderPartition LEADER = new FakeBroker.FakeLeader(new FakeBroker().create("t", 0), 0);

    private final DirtyPartitions dirty = new DirtyPartitions();
    private final List<UploadCursor> partitions = Stream.generate(() -> new UploadCursor(LEADER, new TreeMap<>(), dirty, 0)).limit(1000).toList();

    private Set<UploadCursor> drain() {
        Set<UploadCursor> drained = new HashSet<>();
        dirty.drainTo(drained);
        return drained;
    }

    /** After an OutOfMemoryError, the partition would count as dirty, and no later append would schedule its scan. */
    @Test
    void anAppendNeedsNoMemory() {
        ThreadMXBean threads = (ThreadMXBean) ManagementFactory.getThreadMXBean();
        partitions.forEach(UploadCursor::markDirty); // The JVM allocates when it first runs a method.
        drain();

        long before = threads.getCurrentThreadAllocatedBytes();
        for (UploadCursor partition : partitions) {
            partition.markDirty();
        }
        long allocated = threads.getCurrentThreadAllocatedBytes() - before;
        assertTrue(allocated < partitions.size(), allocated + " bytes");
        assertEquals(Set.copyOf(partitions), drain());
    }

    @Test
    @SuppressWarnings("serial")
    void anErrorOfTheScannerLosesNoPartition() {
        partitions.forEach(UploadCursor::markDirty);
        Set<UploadCursor> full = new HashSet<>() {
            @Override
            public boolean add(UploadCursor partition) {
                throw new OutOfMemoryError("injected");
            }
        };
        assertThrows(OutOfMemoryError.class, () -> dirty.drainTo(full));
        assertEquals(Set.copyOf(partitions), drain());
    }

    @Test
    void concurrentAppendsAndScansLoseNoPartition() {
        Runnable appends = () -> {
            for (int i = 0; i < 200; i++) {
                partitions.forEach(UploadCursor::markDirty);
            }
        };
        CompletableFuture<Void> appenders = CompletableFuture.allOf(CompletableFuture.runAsync(appends, task -> new Thread(task).start()),
                CompletableFuture.runAsync(appends, task -> new Thread(task).start()));
        while (!appenders.isDone()) {
            drain();
        }
        appenders.join();
        partitions.forEach(UploadCursor::markDirty);
        assertEquals(Set.copyOf(partitions), drain());
        assertEquals(Set.of(), drain());
    }
}
