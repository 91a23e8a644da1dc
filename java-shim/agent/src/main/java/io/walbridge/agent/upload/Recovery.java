// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.upload;

import com.google.protobuf.ByteString;
import io.walbridge.agent.retention.NeededObjects;
import io.walbridge.agent.kafka.LedPartition;
import io.walbridge.agent.kafka.RecordBatches;
import io.walbridge.agent.worker.Backoff;
import io.walbridge.agent.worker.LogThrottle;
import io.walbridge.proto.frame.v1.EpochStart;
import io.walbridge.proto.v1.LocalLog;
import io.walbridge.proto.v1.ReadTailsResponse;
import io.walbridge.shim.Translation;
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
    private final NeededObjects needed;
    private final Executor executor;
    private final Runnable recovered;
    private final LogThrottle throttle;
    private final CountDownLatch stopped = new CountDownLatch(1);
    /** The recovered logs and their durable end offsets, which are 0 if unknown. */
    private final Map<LedPartition, Long> whole = new HashMap<>();
    private List<LedPartition> waiting = new ArrayList<>();
    private boolean running;

    /** The daemon's ReadTails RPC. */
    interface Store {
        void readTails(ByteString oldestExtent, List<LocalLog> logs, Consumer<ReadTailsResponse> handler)
                throws RemoteStorageException;
    }

    /** @param executor its threads must never be interrupted */
    Recovery(Store store, NeededObjects needed, Executor executor, Runnable recovered, LogThrottle throttle) {
        this.store = store;
        this.needed = needed;
        this.executor = executor;
        this.recovered = recovered;
        this.throttle = throttle;
    }

    synchronized boolean isWhole(LedPartition led) {
        return whole.containsKey(led);
    }

    /** Removes and returns the offset up to which the WAL holds the log without gaps, or 0 if unknown. */
    synchronized long heldTo(LedPartition led) {
        Long held = whole.remove(led);
        return held == null ? 0 : held;
    }

    /** Replaces the list of logs to recover, and recovers them asynchronously. */
    synchronized void recover(List<LedPartition> logs) {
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
        for (List<LedPartition> logs = next(); !logs.isEmpty(); logs = next()) {
            Map<LedPartition, Throwable> failed = new LinkedHashMap<>();
            try {
                finished(logs, extend(logs, failed), failed.keySet());
            } catch (RemoteStorageException | RuntimeException | Error e) {
                logs.forEach(led -> failed.put(led, e));
            }
            failed.keySet().removeIf(led -> !led.stillLed()); // A starting broker may act on stale metadata.
            if (failed.size() < logs.size()) {
                failures = 0;
            }
            if (failed.isEmpty()) {
                continue;
            }
            if (throttle.allows(Recovery.class)) {
                Map.Entry<LedPartition, Throwable> first = failed.entrySet().iterator().next();
                LOG.warn("WAL recovery failed for {} partitions (first: {}); rejecting their produce requests until it succeeds: {}", failed.size(), first.getKey(), first.getValue().toString());
                LOG.debug("WAL recovery failed", first.getValue());
            }
            if (isStoppedAfter(BACKOFF.delay(++failures))) {
                return;
            }
        }
    }

    private synchronized List<LedPartition> next() {
        waiting = new ArrayList<>(waiting);
        waiting.removeIf(led -> !led.stillLed() || !led.needsRecovery() || whole.containsKey(led));
        running = !waiting.isEmpty();
        return List.copyOf(waiting);
    }

    private void finished(List<LedPartition> logs, Map<LedPartition, Long> held, Set<LedPartition> failed) {
        synchronized (this) {
            whole.keySet().removeIf(led -> !led.stillLed());
            for (LedPartition led : logs) {
                if (!failed.contains(led)) {
                    whole.put(led, held.getOrDefault(led, 0L));
                    waiting.remove(led);
                }
            }
        }
        if (failed.size() < logs.size()) {
            recovered.run();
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
    private Map<LedPartition, Long> extend(List<LedPartition> logs, Map<LedPartition, Throwable> failed)
            throws RemoteStorageException {
        Tails tails = new Tails(logs, failed);
        try {
            store.readTails(needed.beyond(logs), logs.stream().map(Recovery::describe).toList(), tails);
        } finally {
            tails.endLog();
        }
        return needed.retainsEarlierObjects() ? tails.held : Map.of(); // GC may delete unpinned objects.
    }

    private static LocalLog describe(LedPartition led) {
        long end = led.logEndOffset();
        LocalLog.Builder log = LocalLog.newBuilder().setPartition(led.id().partition())
                .setStartOffset(led.neededFrom()).setEndOffset(end)
                .setTopicId(Translation.bytes(led.id().topicId()));
        led.lineage().forEach((epoch, start) -> {
            if (start < end) { // The current epoch has no records yet.
                log.addLineage(EpochStart.newBuilder().setEpoch(epoch).setStartOffset(start));
            }
        });
        return log.build();
    }

    /** Appends the streamed tails, one log at a time. */
    private static final class Tails implements Consumer<ReadTailsResponse> {
        private final List<LedPartition> logs;
        private final Map<LedPartition, Throwable> failed;
        private final Map<LedPartition, Long> held = new HashMap<>();
        private LedPartition current;
        private long end;
        /** A partial batch from the previous chunk. */
        private ByteString rest = ByteString.EMPTY;

        private Tails(List<LedPartition> logs, Map<LedPartition, Throwable> failed) {
            this.logs = logs;
            this.failed = failed;
        }

        @Override
        public void accept(ReadTailsResponse tail) {
            LedPartition led = logs.get(tail.getLog());
            try {
                if (!tail.getError().isEmpty()) {
                    throw new KafkaStorageException(tail.getError());
                }
                if (tail.hasStartOffset() && !failed.containsKey(led)) {
                    extend(led, tail);
                }
            } catch (RuntimeException e) {
                failed.put(led, e); // Continue with the other logs.
                endLog();
            }
        }

        private void extend(LedPartition led, ReadTailsResponse tail) {
            if (tail.getDurableEndOffset() > 0) {
                held.put(led, tail.getDurableEndOffset());
                return;
            }
            if (led != current) {
                endLog();
                current = led;
                end = led.logEndOffset();
                led.truncate(tail.getStartOffset());
            }
            ByteBuffer bytes = ByteBuffer.wrap(rest.concat(tail.getChunk()).toByteArray());
            for (ByteBuffer batch = RecordBatches.first(bytes); batch != null; batch = RecordBatches.first(bytes)) {
                bytes.position(bytes.position() + batch.remaining());
                led.append(batch);
            }
            rest = ByteString.copyFrom(bytes);
        }

        /** Restores the current leader epoch, which the truncation removed. */
        void endLog() {
            LedPartition led = current;
            current = null;
            rest = ByteString.EMPTY;
            if (led == null) {
                return;
            }
            try {
                led.beginEpoch();
                LOG.info("Recovered {} from the WAL: the log end offset moved from {} to {}", led, end, led.logEndOffset());
            } catch (RuntimeException e) {
                failed.put(led, e);
            }
        }
    }
}
