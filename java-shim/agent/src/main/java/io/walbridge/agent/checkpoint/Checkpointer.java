// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.checkpoint;

import io.walbridge.agent.worker.LogThrottle;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.Uuid;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.HashMap;
import java.util.HashSet;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.TimeUnit;
import java.util.function.Supplier;

/**
 * Writes upload positions to the log directories, periodically and at shutdown, so that uploads resume after a restart.
 * A lost or stale checkpoint only causes duplicate uploads.
 */
public final class Checkpointer implements Runnable {
    private static final Duration PERIOD = Duration.ofSeconds(5);

    private static final Logger LOG = LoggerFactory.getLogger(Checkpointer.class);

    private final Map<Uuid, Path> directories;
    private final Supplier<List<UploadPosition>> positions;
    private final LogThrottle throttle;
    private final CountDownLatch stopped = new CountDownLatch(1);
    /** The last content read from or written to each directory. */
    private final Map<Path, Set<UploadPosition>> written = new HashMap<>();

    /**
     * @param directories the log directories by directory id
     * @param positions the positions to write; the last one of each partition wins
     */
    public Checkpointer(Map<Uuid, Path> directories, Supplier<List<UploadPosition>> positions, LogThrottle throttle) {
        this.directories = new LinkedHashMap<>(directories);
        this.positions = positions;
        this.throttle = throttle;
    }

    /** Loads the checkpoints of partitions that still have a local log. Must be called before {@link #run}. */
    public void load(CheckpointVerifier verifier) {
        for (Path directory : directories.values()) {
            try {
                List<UploadPosition> read = new CheckpointFile(directory).read();
                written.put(directory, Set.copyOf(read));
                read.stream().filter(this::hasLog).forEach(verifier::add);
            } catch (IOException | RuntimeException e) {
                LOG.warn("Ignoring an invalid upload checkpoint; uploading logs from their start: {}", e.toString());
            }
        }
    }

    /** Makes {@link #run} write a final checkpoint and return. */
    public void stop() {
        stopped.countDown();
    }

    @Override
    public void run() {
        try {
            boolean last;
            do {
                last = stopped.await(PERIOD.toNanos(), TimeUnit.NANOSECONDS);
                try {
                    write();
                } catch (RuntimeException | Error e) {
                    if (throttle.allows(Checkpointer.class)) {
                        LOG.warn("Cannot write the upload checkpoints; retrying", e);
                    }
                }
            } while (!last);
        } catch (InterruptedException e) {
            Thread.currentThread().interrupt();
        }
    }

    private void write() {
        if (directories.isEmpty()) {
            return;
        }
        Map<TopicPartition, UploadPosition> latest = new HashMap<>();
        positions.get().forEach(position -> latest.put(position.id().topicPartition(), position));
        Map<Path, Set<UploadPosition>> all = new HashMap<>();
        latest.values()
                .forEach(position -> all.computeIfAbsent(directory(position), path -> new HashSet<>()).add(position));
        for (Path directory : directories.values()) {
            Set<UploadPosition> current = all.getOrDefault(directory, Set.of());
            if (current.equals(written.getOrDefault(directory, Set.of()))) {
                continue;
            }
            try {
                new CheckpointFile(directory).write(current);
                written.put(directory, current);
            } catch (IOException | RuntimeException e) {
                if (throttle.allows(directory)) {
                    LOG.warn("Cannot write an upload checkpoint to {}; retrying: {}", directory, e.toString());
                }
            }
        }
    }

    /** Prefers the log's own directory. Any other works too, because all are loaded. */
    private Path directory(UploadPosition position) {
        return directories.getOrDefault(position.section().logDirId(), directories.values().iterator().next());
    }

    private boolean hasLog(UploadPosition position) {
        String name = position.id().topicPartition().toString();
        return directories.values().stream().anyMatch(directory -> Files.isDirectory(directory.resolve(name)));
    }
}
