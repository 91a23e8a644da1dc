// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.upload;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.walbridge.agent.broker.FakeBroker;
import io.walbridge.agent.broker.LeaderPartition;
import io.walbridge.agent.broker.RecordBatches;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;

import java.nio.ByteBuffer;
import java.util.List;
import java.util.TreeMap;
import java.util.concurrent.FutureTask;
import java.util.stream.Stream;

@Timeout(60)
class SectionQueueTest {
    private static final LeaderPartition LEADER = new FakeBroker.FakeLeader(new FakeBroker().create("t", 0), 0);

    private final SectionQueue queue = new SectionQueue(10);

    @Test
    void batchesUpToMaxBytes() throws Exception {
        List<PendingSection> sections = List.of(section(400), section(400), section(400), section(2000), section(1));
        assertEquals(5, queue.offer(sections));
        assertEquals(sections.subList(0, 2), queue.take(queued -> 1000));
        assertEquals(sections.subList(2, 3), queue.take(queued -> 1000));
        assertEquals(sections.subList(3, 4), queue.take(queued -> 1000), "a single section may exceed the limit");
        assertEquals(sections.subList(4, 5), queue.take(queued -> 1000));
    }

    @Test
    void acceptsUpToItsCapacity() throws Exception {
        SectionQueue small = new SectionQueue(3);
        List<PendingSection> sections = List.of(section(1), section(2), section(3), section(4));
        assertEquals(0, small.offer(List.of()));
        assertTrue(small.hasCapacity());
        assertEquals(3, small.offer(sections));
        assertFalse(small.hasCapacity());
        assertEquals(0, small.offer(sections));
        assertEquals(sections.subList(0, 3), small.take(queued -> 1000));
        assertTrue(small.hasCapacity());
    }

    /** An offer wakes only one combiner. */
    @Test
    void remainingSectionsWakeAnotherCombiner() throws Exception {
        var takes = Stream.generate(() -> new FutureTask<>(() -> queue.take(queued -> 1000))).limit(3).toList();
        takes.forEach(take -> new Thread(take).start());
        assertEquals(3, queue.offer(List.of(section(900), section(900), section(900))));
        for (var take : takes) {
            assertEquals(1, take.get().size());
        }
    }

    @Test
    void staysUsableAfterAnInterrupt() throws Exception {
        var take = new FutureTask<>(() -> assertThrows(InterruptedException.class, () -> queue.take(queued -> 1000)));
        Thread waiting = new Thread(take);
        waiting.start();
        waiting.interrupt();
        take.get();
        assertEquals(1, queue.offer(List.of(section(1))));
        assertEquals(1, queue.take(queued -> 1000).size());
    }

    private static PendingSection section(int bytes) {
        UploadCursor partition = new UploadCursor(LEADER, new TreeMap<>(), new DirtyPartitions(), 0);
        return new PendingSection(partition, 0, new RecordBatches.Run(ByteBuffer.allocate(bytes), 0, 0, 0, 0, 1), 0, null,
                bytes);
    }
}
