// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.kafka;

import java.io.IOException;
import java.nio.channels.FileChannel;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.StandardOpenOption;

/**
 * An empty file in a partition's directory. It exists while the WAL may hold acknowledged records that the log lacks
 * or has not flushed, so that the next start recovers the log even if its topic is no longer selected.
 */
final class DurableMarker {
    private static final String NAME = "walbridge-durable-acks";

    private DurableMarker() {}

    /** Also true if the directory cannot be read. */
    static boolean exists(Path partitionDirectory) {
        return !Files.notExists(partitionDirectory.resolve(NAME));
    }

    /** Leaves an existing marker unchanged. */
    static Path create(Path partitionDirectory) throws IOException {
        return Files.write(partitionDirectory.resolve(NAME), new byte[0], StandardOpenOption.CREATE);
    }

    /** The marker survives a power failure once this returns. */
    static void createAndSync(Path partitionDirectory) throws IOException {
        sync(create(partitionDirectory));
        sync(partitionDirectory);
        sync(partitionDirectory.getParent());
    }

    static void delete(Path partitionDirectory) throws IOException {
        Files.deleteIfExists(partitionDirectory.resolve(NAME));
    }

    private static void sync(Path path) throws IOException {
        try (FileChannel channel = FileChannel.open(path, StandardOpenOption.READ)) {
            channel.force(true);
        }
    }
}
