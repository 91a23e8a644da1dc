// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.upload;

import com.google.protobuf.ByteString;
import io.walbridge.agent.kafka.LeaderPartition;
import io.walbridge.agent.kafka.RecordBatches;
import io.walbridge.agent.retention.PinTracker;
import io.walbridge.agent.worker.Backoff;
import io.walbridge.agent.worker.LogThrottle;
import io.walbridge.proto.frame.v1.EpochStart;
import io.walbridge.proto.v1.LocalLog;
import io.walbridge.proto.v1.ReadTailsResponse;
import io.walbridge.shim.ProtoMapping;
import org.apache.kafka.common.errors.KafkaStorageException;
import org.apache.kafka.server.log.remote.storage.RemoteStorageException;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

import java.nio.ByteBuffer;
import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.Executor;
import java.util.concurrent.TimeUnit;
import java.util.function.Consumer;

/**
 * Restores the tails of RF=1 logs from the WAL before they accept records. After a power failure a log may lack
 * acknowledged records, whose offsets must not be reused. A log that is ahead of the WAL is left unchanged. A storage
 * outage blocks only the logs under recovery.
 */
final class Recovery implements Runnable {
    /** For other storage managers, which {@link StorageManagerLoader} accepts only without durable acks. */
    static final Store UNSUPPORTED = (oldestExtent, logs, handler) -> {
        throw new RemoteStorageException("the storage manager cannot recover logs");
    };

    private static final Backoff BACKOFF = new Backoff(Duration.ofMillis(200), Duration.ofSeconds(5));

    private static final Logger LOG = LoggerFactory.getLogger(Recovery.class);

    private final Store store;
    private final PinTracker pins;
    private final Executor executor;
    private final Runnable onRecovered;
    private final LogThrottle throttle;
    private final CountDownLatch stopped = new CountDownLatch(1);
    /** The recovered logs and their durable end offsets, which are 0 if unknown. */
    private final Map<LeaderPartition, Long> recoveredLogs = new HashMap<>();
    private List<LeaderPartition> waiting = new ArrayList<>();
    private boolean running;

    /** The daemon's ReadTails RPC. */
    interface Store {
        void readTails(ByteString oldestExtent, List<LocalLog> logs, Consumer<ReadTailsResponse> handler)
                throws RemoteStorageException;
    }

    /** @param executor its threads must never be interrupted */
    Recovery(Store store, PinTracker pins, Executor executor, Runnable onRecovered, LogThrottle throttle) {
        this.store = store;
        this.pins = pins;
        this.executor = executor;
        this.onRecovered = onRecovered;
        this.throttle = throttle;
    }

    synchronized boolean isRecovered(LeaderPartition leader) {
        return recoveredLogs.containsKey(leader);
    }

    /** Removes and returns the offset up to which the WAL holds the log without gaps, or 0 if unknown. */
    synchronized long takeDurableEnd(LeaderPartition leader) {
        Long offset = recoveredLogs.remove(leader);
        return offset == null ? 0 : offset;
    }

    /** Replaces the list of logs to recover, and recovers them asynchronously. */
    synchronized void recover(List<LeaderPartition> logs) {
        waiting = logs;
        if (!running && !logs.isEmpty()) {
            running = true;
            try {
                executor.execute(this);
            } catch (RuntimeException | Error e) {
                running = false; // Thread creation failed; the next refresh retries.
                throw e;
            }
        }
    }

    void stop() {
        stopped.countDown();
    }

    @Override
    public void run() {
        try {
            recoverWaiting();
        } catch (RuntimeException | Error e) {
            synchronized (this) {
                running = false; // Even logging can throw, for example an OutOfMemoryError.
            }
            throw e;
        }
    }

    private void recoverWaiting() {
        int failures = 0;
        for (List<LeaderPartition> logs = next(); !logs.isEmpty(); logs = next()) {
            Map<LeaderPartition, Throwable> failed = new LinkedHashMap<>();
            try {
                finished(logs, extend(logs, failed), failed.keySet());
            } catch (RemoteStorageException | RuntimeException | Error e) {
                logs.forEach(leader -> failed.put(leader, e));
            }
            failed.keySet().removeIf(leader -> !leader.isStillLeader()); // A starting broker may act on stale metadata.
            if (failed.size() < logs.size()) {
                failures = 0;
            }
            if (failed.isEmpty()) {
                continue;
            }
            if (throttle.allows(Recovery.class)) {
                Map.Entry<LeaderPartition, Throwable> first = failed.entrySet().iterator().next();
                LOG.warn("WAL recovery failed for {} partitions (first: {}); rejecting their produce requests until it "
                        + "succeeds: {}", failed.size(), first.getKey(), first.getValue().toString());
                LOG.debug("WAL recovery failed", first.getValue());
            }
            if (isStoppedAfter(BACKOFF.delay(++failures))) {
                return;
            }
        }
    }

    private synchronized List<LeaderPartition> next() {
        waiting = new ArrayList<>(waiting);
        waiting.removeIf(leader -> !leader.isStillLeader() || !leader.needsRecovery()
                || recoveredLogs.containsKey(leader));
        running = !waiting.isEmpty();
        return List.copyOf(waiting);
    }

    private void finished(List<LeaderPartition> logs, Map<LeaderPartition, Long> durableEnds,
            Set<LeaderPartition> failed) {
        synchronized (this) {
            recoveredLogs.keySet().removeIf(leader -> !leader.isStillLeader());
            for (LeaderPartition leader : logs) {
                if (!failed.contains(leader)) {
                    recoveredLogs.put(leader, durableEnds.getOrDefault(leader, 0L));
                    waiting.remove(leader);
                }
            }
        }
        if (failed.size() < logs.size()) {
            onRecovered.run();
        }
    }

    private boolean isStoppedAfter(Duration pause) {
        try {
            return stopped.await(pause.toMillis(), TimeUnit.MILLISECONDS);
        } catch (InterruptedException e) {
            return true; // Unreachable: this thread is never interrupted.
        }
    }

    /** Appends the missing tails and returns the known durable end offsets. Adds per-log errors to failed. */
    private Map<LeaderPartition, Long> extend(List<LeaderPartition> logs, Map<LeaderPartition, Throwable> failed)
            throws RemoteStorageException {
        TailAppender tails = new TailAppender(logs, failed);
        try {
            store.readTails(pins.recoveryStart(logs), logs.stream().map(Recovery::describe).toList(), tails);
        } finally {
            tails.endLog();
        }
        return pins.retainsEarlierObjects() ? tails.durableEnds : Map.of(); // GC may delete unpinned objects.
    }

    private static LocalLog describe(LeaderPartition leader) {
        long end = leader.logEndOffset();
        LocalLog.Builder log = LocalLog.newBuilder().setPartition(leader.id().partition())
                .setStartOffset(leader.firstRequiredOffset()).setEndOffset(end)
                .setTopicId(ProtoMapping.bytes(leader.id().topicId()));
        leader.epochHistory().forEach((epoch, start) -> {
            if (start < end) { // The current epoch has no records yet.
                log.addLineage(EpochStart.newBuilder().setEpoch(epoch).setStartOffset(start));
            }
        });
        return log.build();
    }

    /** Appends the streamed tails, one log at a time. */
    private static final class TailAppender implements Consumer<ReadTailsResponse> {
        private final List<LeaderPartition> logs;
        private final Map<LeaderPartition, Throwable> failed;
        private final Map<LeaderPartition, Long> durableEnds = new HashMap<>();
        private LeaderPartition current;
        private long end;
        /** A partial batch from the previous chunk. */
        private ByteString partialBatch = ByteString.EMPTY;

        private TailAppender(List<LeaderPartition> logs, Map<LeaderPartition, Throwable> failed) {
            this.logs = logs;
            this.failed = failed;
        }

        @Override
        public void accept(ReadTailsResponse tail) {
            LeaderPartition leader = logs.get(tail.getLog());
            try {
                if (!tail.getError().isEmpty()) {
                    throw new KafkaStorageException(tail.getError());
                }
                if (tail.hasStartOffset() && !failed.containsKey(leader)) {
                    extend(leader, tail);
                }
            } catch (RuntimeException e) {
                failed.put(leader, e); // Continue with the other logs.
                endLog();
            }
        }

        private void extend(LeaderPartition leader, ReadTailsResponse tail) {
            if (tail.getDurableEndOffset() > 0) {
                durableEnds.put(leader, tail.getDurableEndOffset());
                return;
            }
            if (leader != current) {
                endLog();
                current = leader;
                end = leader.logEndOffset();
                leader.truncate(tail.getStartOffset());
            }
            ByteBuffer bytes = ByteBuffer.wrap(partialBatch.concat(tail.getChunk()).toByteArray());
            for (ByteBuffer batch = RecordBatches.first(bytes); batch != null; batch = RecordBatches.first(bytes)) {
                bytes.position(bytes.position() + batch.remaining());
                leader.append(batch);
            }
            partialBatch = ByteString.copyFrom(bytes);
        }

        /** Restores the current leader epoch, which the truncation removed. */
        void endLog() {
            LeaderPartition leader = current;
            current = null;
            partialBatch = ByteString.EMPTY;
            if (leader == null) {
                return;
            }
            try {
                leader.beginEpoch();
                LOG.info("Recovered {} from the WAL: the log end offset moved from {} to {}", leader, end,
                        leader.logEndOffset());
            } catch (RuntimeException e) {
                failed.put(leader, e);
            }
        }
    }
}
