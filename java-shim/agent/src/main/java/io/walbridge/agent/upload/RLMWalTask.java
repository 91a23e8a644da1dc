// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.upload;

import io.walbridge.agent.broker.LeaderPartition;
import io.walbridge.agent.broker.RecordBatches;
import io.walbridge.agent.worker.LogThrottle;
import org.apache.kafka.common.errors.OffsetOutOfRangeException;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

import java.io.IOException;
import java.nio.ByteBuffer;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Iterator;
import java.util.List;

/**
 * KIP-1176's RLMWalTask, for many partitions: reads their new records and queues them for the combiners. Its
 * thread must never be interrupted, because that would close the broker's segment file channel.
 */
final class RLMWalTask implements Runnable {
    private static final Duration ERROR_BACKOFF = Duration.ofSeconds(1);

    private static final Logger LOG = LoggerFactory.getLogger(RLMWalTask.class);

    /** The partitions not yet processed. */
    private final List<WalPartition> partitions;
    private final long since;
    private final int readBytes;
    private final SectionQueue queue;
    private final MemoryBudget buffered;
    private final UploadMetrics metrics;
    private final LogThrottle throttle;
    /** The sections not yet queued. */
    private final List<WalSection> sections = new ArrayList<>();
    private long bytes;

    /** @param since the time of the first append, in Unix milliseconds */
    RLMWalTask(List<WalPartition> partitions, long since, int readBytes, SectionQueue queue, MemoryBudget buffered,
            UploadMetrics metrics, LogThrottle throttle) {
        partitions.forEach(WalPartition::readerSubmitted);
        this.partitions = new ArrayList<>(partitions);
        this.since = since;
        this.readBytes = readBytes;
        this.queue = queue;
        this.buffered = buffered;
        this.metrics = metrics;
        this.throttle = throttle;
    }

    /** Leaves the partitions to another task. Has no effect after {@link #run}. */
    void cancel() {
        partitions.forEach(WalPartition::readerReturned);
        partitions.clear();
    }

    @Override
    public void run() {
        Iterator<WalPartition> left = partitions.iterator();
        try {
            while (left.hasNext()) {
                read(left.next());
                if (bytes >= readBytes) {
                    enqueue();
                }
            }
        } finally {
            left.forEachRemaining(WalPartition::readerReturned);
            partitions.clear();
            enqueue();
        }
    }

    private void read(WalPartition partition) {
        try {
            readSections(partition);
        } catch (OffsetOutOfRangeException e) {
            // Retention or truncation raced with the read. The next read begins at the new log start offset.
            LOG.debug("Offset {} is no longer in the log of {}", partition.next(), partition, e);
        } catch (IOException | RuntimeException | Error e) {
            partition.backOff(ERROR_BACKOFF);
            // A former leader's log may be truncated during the read.
            if (partition.leader().isStillLeader() && throttle.allows(partition.leader().id())) {
                LOG.warn("Cannot read {} from offset {} for the upload; retrying", partition, partition.next(), e);
            }
        } finally {
            partition.readerReturned();
        }
    }

    /**
     * Reads up to readBytes, across the ends of segments. The relay scans only once per upload interval, so with one segment
     * per scan, a burst on a topic with small segments would be withheld until it times out.
     */
    private void readSections(WalPartition partition) throws IOException {
        followLogStart(partition);
        long logEnd = partition.leader().logEndOffset();
        int remaining = readBytes;
        while (remaining > 0) {
            int size = readSegment(partition, remaining);
            if (size == 0 || !canContinue(partition, logEnd)) {
                break;
            }
            remaining -= size;
        }
        partition.readEnded(logEnd);
    }

    /** Whether the partition has more records below logEnd, and was neither rewound nor skipped during the last read. */
    private boolean canContinue(WalPartition partition, long logEnd) {
        long readTo = sections.get(sections.size() - 1).to();
        return readTo < logEnd && partition.next() == readTo && partition.hasUnread();
    }

    /** Adds the sections of one read, and returns its size, or 0 if it has added none. */
    private int readSegment(WalPartition partition, int maxBytes) throws IOException {
        LeaderPartition leader = partition.leader();
        if (!buffered.tryReserve(maxBytes)) {
            return 0;
        }
        long reserved = maxBytes;
        try {
            long from = partition.next();
            ByteBuffer read = leader.read(from, maxBytes);
            int size = read.remaining();
            List<RecordBatches.Run> runs = RecordBatches.split(read);
            if (!leader.isStillLeader()) {
                return 0; // The log may have been truncated during the read.
            }
            if (runs.isEmpty() && read.hasRemaining()) {
                throw new IOException("the record batch at offset " + from + " is truncated");
            }
            buffered.adjust(read.capacity() - reserved);
            reserved = read.capacity();
            for (int i = 0; i < runs.size(); i++) {
                RecordBatches.Run run = runs.get(i);
                long share = i == runs.size() - 1 ? reserved : run.bytes().remaining();
                WalSection section = new WalSection(partition, from, run, buffered, share, since);
                add(section);
                reserved -= share;
                from = section.to();
            }
            return size;
        } finally {
            buffered.release(reserved);
        }
    }

    private void followLogStart(WalPartition partition) {
        LeaderPartition leader = partition.leader();
        long from = leader.firstRequiredOffset();
        long lost = partition.logStart(from);
        metrics.skipped(lost, 0);
        if (lost > 0 && throttle.allows(leader.id())) {
            LOG.warn("WAL gap, possible data loss: {} records of {} below offset {} were deleted from the log or moved "
                    + "to tiered storage before they were uploaded, and cannot be restored from the WAL", lost,
                    partition, from);
        }
    }

    private void add(WalSection section) {
        sections.add(section);
        bytes += section.sizeInBytes();
        section.partition().sectionRead(section);
    }

    /** Queues the sections so far. Those that do not fit into the queue are re-read later. */
    private void enqueue() {
        int queued = queue.offer(sections);
        for (WalSection section : sections.subList(queued, sections.size())) {
            section.partition().sectionTaken();
            section.partition().abandon(section, Duration.ZERO);
            section.releaseMemory();
        }
        sections.clear();
        bytes = 0;
    }
}
