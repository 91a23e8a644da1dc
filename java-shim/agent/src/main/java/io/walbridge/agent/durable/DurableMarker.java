// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.durable;

import java.io.IOException;
import java.nio.channels.FileChannel;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.StandardOpenOption;

/** Empty files in a partition's directory that record whether its log depends on the WAL (ADR 31). */
public final class DurableMarker {
    /**
     * Exists while the WAL may hold acknowledged records that the log lacks or has not flushed, so that the next start
     * recovers the log even if its topic is no longer selected. A hook hides it from Kafka. A broker without that hook
     * would skip the recovery; it takes the file for an index, and fails to start with the name in its error.
     */
    static final String NAME = "this-log-requires-walbridge-durable-acks.txnindex";
    /** Tells a log that is known to be empty from one that a new disk or a new replica has created. */
    private static final String RELEASED = "walbridge-no-durable-acks";

    private DurableMarker() {}

    /** Also true if the directory cannot be read. */
    public static boolean exists(Path partitionDirectory) {
        return !Files.notExists(partitionDirectory.resolve(NAME));
    }

    static boolean isReleased(Path partitionDirectory) {
        return Files.exists(partitionDirectory.resolve(RELEASED));
    }

    /** Leaves an existing marker unchanged. */
    static Path create(Path partitionDirectory) throws IOException {
        return touch(partitionDirectory.resolve(NAME));
    }

    /** The marker survives a power failure once this returns. */
    static void createAndSync(Path partitionDirectory) throws IOException {
        sync(create(partitionDirectory));
        sync(partitionDirectory);
        sync(partitionDirectory.getParent());
    }

    /** Records that the log does not depend on the WAL. */
    static void release(Path partitionDirectory) throws IOException {
        touch(partitionDirectory.resolve(RELEASED));
        Files.deleteIfExists(partitionDirectory.resolve(NAME));
    }

    private static Path touch(Path file) throws IOException {
        return Files.write(file, new byte[0], StandardOpenOption.CREATE);
    }

    static void sync(Path path) throws IOException {
        try (FileChannel channel = FileChannel.open(path, StandardOpenOption.READ)) {
            channel.force(true);
        }
    }
}
