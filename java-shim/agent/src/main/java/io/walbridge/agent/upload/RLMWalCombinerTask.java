// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.upload;

import io.walbridge.agent.worker.Backoff;
import io.walbridge.agent.worker.WorkerLoop;
import io.walbridge.shim.BrokerFencedException;
import org.apache.kafka.server.log.remote.storage.RemoteStorageException;

import java.time.Duration;
import java.util.ArrayDeque;
import java.util.Deque;
import java.util.List;
import java.util.concurrent.ThreadLocalRandom;

/**
 * KIP-1176's RLMWalCombinerTask: copies whatever is queued as one combined log segment, and never waits for more: the
 * scanner and the daemon do. Many run at once, each taking a step at a time.
 *
 * <p>A copy that fails is tried again in halves, so that one section that the storage refuses cannot hold up the
 * others; when the storage comes back after an outage this costs a handful of extra copies. A single section that keeps
 * failing is given up: its partition rests and then reads it again from the log. All these waits are short, so that the
 * upload goes on within two seconds of the storage's return.
 *
 * <p>A section stays in a field until it is stored or given up, so that none is lost whatever a step throws.
 */
final class RLMWalCombinerTask implements WorkerLoop.Step {
    private static final Backoff BACKOFF = new Backoff(Duration.ofMillis(100), Duration.ofMillis(500));
    private static final int MAX_ATTEMPTS = 4;
    private static final Duration REST_AFTER_GIVING_UP = Duration.ofSeconds(1);

    private final SectionQueue queue;
    private final CombinedCopy copy;
    private final MemoryBudget buffered;
    private final GrownPartitions growth;
    private final CopyMetrics metrics;
    private final CopyFailureLog log;
    private final int maxBytes;
    /** What is to be copied, a batch as one copy, the first one next. */
    private final Deque<List<WalSection>> batches = new ArrayDeque<>();
    /** Of the first batch, where that is a single section. */
    private int attempts;
    private int failuresInARow;

    RLMWalCombinerTask(SectionQueue queue, CombinedCopy copy, MemoryBudget buffered, GrownPartitions growth,
                       CopyMetrics metrics, CopyFailureLog log, int maxBytes) {
        this.queue = queue;
        this.copy = copy;
        this.buffered = buffered;
        this.growth = growth;
        this.metrics = metrics;
        this.log = log;
        this.maxBytes = maxBytes;
    }

    /** Copies the next batch once. An interrupt ends the waiting, and the copying where the storage lets it. */
    @Override
    public void take() throws InterruptedException {
        if (batches.isEmpty()) {
            nextBatch();
        }
        List<WalSection> batch = batches.peek();
        try {
            List<StoredSection> stored = copy.copy(batch);
            stored.forEach(one -> one.section().partition().stored(one.section(), one.metadata()));
            metrics.copied(stored);
        } catch (BrokerFencedException e) {
            OldHost.leave(e);
        } catch (RemoteStorageException | RuntimeException | Error e) {
            if (Thread.interrupted()) {
                throw new InterruptedException();
            }
            failed(batch, e);
            Thread.sleep(backoffMs());
            return;
        }
        failuresInARow = 0;
        done(batch);
        log.stored(batch);
    }

    private void nextBatch() throws InterruptedException {
        List<WalSection> batch = queue.take(maxBytes);
        batches.add(batch);
        attempts = 0;
        batch.forEach(section -> section.partition().sectionTaken());
    }

    private void halve(List<WalSection> batch) {
        List<WalSection> first = batch.subList(0, batch.size() / 2);
        List<WalSection> second = batch.subList(batch.size() / 2, batch.size());
        batches.poll();
        batches.push(second);
        batches.push(first);
        attempts = 0;
    }

    private void done(List<WalSection> batch) {
        batches.poll();
        attempts = 0;
        batch.forEach(section -> buffered.release(section.reserved()));
        if (queue.finished(batch.size())) {
            growth.allStored();
        }
    }

    /** Decides what comes next before it tells of the failure: the telling may fail as well. */
    private void failed(List<WalSection> batch, Throwable failure) {
        metrics.failed();
        failuresInARow++;
        attempts++;
        if (batch.size() > 1) {
            halve(batch);
        } else if (attempts >= MAX_ATTEMPTS) {
            WalSection section = batch.get(0);
            metrics.skipped(section.partition().givenUp(section, REST_AFTER_GIVING_UP), section);
            done(batch);
        }
        log.failed(batch, failure);
    }

    private long backoffMs() {
        long most = BACKOFF.delay(failuresInARow).toMillis();
        return most / 2 + ThreadLocalRandom.current().nextLong(most / 2 + 1);
    }
}
