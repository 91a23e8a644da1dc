// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.durable;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.attribute.PosixFilePermissions;
import java.util.Comparator;
import java.util.List;
import java.util.Optional;
import java.util.stream.Stream;

/** Keeps the segments that a recovery is about to truncate, in a subdirectory that Kafka ignores. */
public final class DiscardedSegments {
    private DiscardedSegments() {}

    /**
     * Saves the segments that may have records from an offset on. Returns their new directory, or empty if there are
     * none. The log must not change during the call.
     */
    public static Optional<Path> save(Path partitionDirectory, long offset) throws IOException {
        List<Path> segments;
        try (Stream<Path> files = Files.list(partitionDirectory)) {
            segments = files.filter(file -> file.getFileName().toString().matches("\\d{20}\\.log"))
                    .sorted(Comparator.reverseOrder()).toList();
        }
        Path saved = null;
        for (Path segment : segments) {
            boolean isLast = Long.parseLong(segment.getFileName().toString().substring(0, 20)) <= offset;
            if (Files.size(segment) > 0) {
                saved = saved != null ? saved : Files.createTempDirectory(partitionDirectory, "walbridge-discarded-",
                        PosixFilePermissions.asFileAttribute(Files.getPosixFilePermissions(partitionDirectory)));
                Path copy = saved.resolve(segment.getFileName());
                // Kafka truncates the segment with the offset in place, and deletes the later ones.
                DurableMarker.sync(isLast ? Files.copy(segment, copy) : Files.createLink(copy, segment));
            }
            if (isLast) {
                break;
            }
        }
        if (saved != null) {
            DurableMarker.sync(saved);
            DurableMarker.sync(partitionDirectory);
        }
        return Optional.ofNullable(saved);
    }
}
