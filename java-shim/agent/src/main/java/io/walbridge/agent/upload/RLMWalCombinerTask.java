// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.upload;

import io.walbridge.agent.worker.Backoff;
import io.walbridge.agent.worker.WorkerLoop;
import io.walbridge.shim.BrokerFencedException;
import org.apache.kafka.server.log.remote.storage.RemoteStorageException;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

import java.time.Duration;
import java.util.ArrayDeque;
import java.util.Deque;
import java.util.List;
import java.util.concurrent.ThreadLocalRandom;

/**
 * KIP-1176's RLMWalCombinerTask: uploads the queued sections as one combined log segment. Several run in parallel. They
 * do not linger; the scanner and the daemon do.
 *
 * <p>Unless the policy uploads {@link UploadPolicy#uploadOnce once}, a failed request is split in half and retried, so that
 * one rejected section cannot block the others. A single section that keeps failing is abandoned and later re-read from
 * the log. The backoffs are short enough to resume within two seconds of an outage's end.
 */
final class RLMWalCombinerTask implements WorkerLoop.Step {
    private static final Backoff BACKOFF = new Backoff(Duration.ofMillis(100), Duration.ofMillis(500));
    private static final int MAX_ATTEMPTS = 4;
    private static final Duration REREAD_DELAY = Duration.ofSeconds(1);

    private static final Logger LOG = LoggerFactory.getLogger(RLMWalCombinerTask.class);

    private final SectionQueue queue;
    private final SectionUploader uploader;
    private final DirtyPartitions dirtyPartitions;
    private final UploadMetrics metrics;
    private final UploadFailureLog log;
    private final int maxBytes;
    private final UploadPolicy policy;
    /** The pending requests. They are kept in a field so that an exception cannot lose a section. */
    private final Deque<List<WalSection>> batches = new ArrayDeque<>();
    /** The failed attempts of the first batch. */
    private int attempts;
    private int consecutiveFailures;

    RLMWalCombinerTask(SectionQueue queue, SectionUploader uploader,
            DirtyPartitions dirtyPartitions, UploadMetrics metrics, UploadFailureLog log, int maxBytes,
            UploadPolicy policy) {
        this.queue = queue;
        this.uploader = uploader;
        this.dirtyPartitions = dirtyPartitions;
        this.metrics = metrics;
        this.log = log;
        this.maxBytes = maxBytes;
        this.policy = policy;
    }

    /** Makes one attempt to upload the next batch. Interruptible. */
    @Override
    public void runOnce() throws InterruptedException {
        if (batches.isEmpty()) {
            nextBatch();
        }
        List<WalSection> batch = batches.peek();
        if (uploadOnce(batch)) {
            return;
        }
        try {
            List<StoredSection> stored = uploader.upload(batch);
            stored.forEach(one -> one.section().partition().stored(one.section(), one.metadata()));
            metrics.copied(stored);
        } catch (BrokerFencedException e) {
            halt(e);
        } catch (RemoteStorageException | RuntimeException | Error e) {
            if (Thread.interrupted()) {
                throw new InterruptedException();
            }
            failed(batch, e);
            Thread.sleep(backoffMs());
            return;
        }
        consecutiveFailures = 0;
        complete(batch);
        log.stored(batch);
    }

    private boolean uploadOnce(List<WalSection> batch) throws InterruptedException {
        boolean isDone = true; // Also after an exception.
        try {
            isDone = policy.uploadOnce(batch, uploader);
            return isDone;
        } finally {
            if (isDone) {
                complete(batch);
            }
        }
    }

    /**
     * Two brokers with one id would compete for the same partitions. A controlled shutdown would wait minutes for the
     * controllers, which no longer accept this broker epoch.
     */
    static void halt(BrokerFencedException e) {
        LOG.error("This broker is fenced because it was restored on another host; halting. Do not restart it on "
                + "this host: {}", e.getMessage());
        Runtime.getRuntime().halt(1);
    }

    private void nextBatch() throws InterruptedException {
        List<WalSection> batch = queue.take(queued -> Math.min(maxBytes, policy.requestBytes(queued)));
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

    private void complete(List<WalSection> batch) {
        batches.poll();
        attempts = 0;
        batch.forEach(WalSection::releaseMemory);
        if (queue.finished(batch.size())) {
            dirtyPartitions.onUploadsDrained();
        }
    }

    /** Updates the state before logging, which may itself throw. */
    private void failed(List<WalSection> batch, Throwable failure) {
        metrics.failed();
        consecutiveFailures++;
        attempts++;
        if (batch.size() > 1) {
            halve(batch);
        } else if (attempts >= MAX_ATTEMPTS) {
            WalSection section = batch.get(0);
            metrics.skipped(section.partition().abandon(section, REREAD_DELAY), section);
            complete(batch);
        }
        log.failed(batch, failure);
    }

    private long backoffMs() {
        long max = BACKOFF.delay(consecutiveFailures).toMillis();
        return max / 2 + ThreadLocalRandom.current().nextLong(max / 2 + 1);
    }
}
