// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.retention;

import io.walbridge.agent.checkpoint.ChecksummedFile;
import io.walbridge.agent.worker.LogThrottle;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.file.Path;
import java.util.Arrays;
import java.util.Collection;
import java.util.LinkedHashMap;
import java.util.Map;

/**
 * Persists the retention pins. Every log directory gets all pins, so that losing a disk does not unpin the only
 * remaining copy of its logs. Not thread-safe.
 */
public final class PinFiles {
    public static final String NAME = "walbridge-needed";

    private static final Logger LOG = LoggerFactory.getLogger(PinFiles.class);

    private final PinTracker pins;
    private final LogThrottle throttle;
    /** The content of each file, without its sequence number. */
    private final Map<ChecksummedFile, byte[]> written = new LinkedHashMap<>();
    /** Written at the start of each file, to identify the latest one without relying on the clock. */
    private long sequence;

    public PinFiles(Collection<Path> directories, PinTracker pins, LogThrottle throttle) {
        this.pins = pins;
        this.throttle = throttle;
        directories.forEach(directory -> written.put(new ChecksummedFile(directory.resolve(NAME)), new byte[0]));
    }

    /** Loads the latest file, unless this process already tracks pins. */
    public void load() {
        ByteBuffer latest = null;
        for (ChecksummedFile file : written.keySet()) {
            try {
                byte[] content = file.read();
                if (content != null && ByteBuffer.wrap(content).getLong() > sequence) {
                    latest = ByteBuffer.wrap(content);
                    sequence = latest.getLong();
                }
            } catch (IOException | RuntimeException e) {
                LOG.warn("Ignoring an unreadable retention pin file: {}", e.toString());
            }
        }
        if (latest == null || !pins.isEmpty()) {
            return;
        }
        try {
            pins.deserialize(Arrays.copyOfRange(latest.array(), latest.position(), latest.limit()));
        } catch (IOException | RuntimeException e) {
            LOG.warn("Cannot parse the retention pins; GC will retain all RF=1 objects from before this restart: {}",
                    e.toString());
        }
    }

    /** Writes the pins if they have changed. The next call retries any failed write. */
    public void write() {
        try {
            byte[] serialized = pins.serialize();
            if (written.values().stream().allMatch(before -> Arrays.equals(before, serialized))) {
                return;
            }
            sequence++;
            byte[] content = ByteBuffer.allocate(Long.BYTES + serialized.length).putLong(sequence).put(serialized)
                    .array();
            for (Map.Entry<ChecksummedFile, byte[]> file : written.entrySet()) {
                write(file, content, serialized);
            }
        } catch (IOException e) {
            LOG.debug("Cannot serialize the retention pins", e);
        }
    }

    private void write(Map.Entry<ChecksummedFile, byte[]> file, byte[] content, byte[] serialized) {
        try {
            file.getKey().write(content);
            file.setValue(serialized);
        } catch (IOException | RuntimeException e) {
            file.setValue(new byte[0]);
            if (throttle.allows(file.getKey())) {
                LOG.warn("Cannot write the retention pins to {}; retrying: {}", file.getKey(), e.toString());
            }
        }
    }
}
