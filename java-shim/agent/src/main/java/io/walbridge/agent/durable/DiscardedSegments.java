// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.durable;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.attribute.PosixFilePermission;
import java.nio.file.attribute.PosixFilePermissions;
import java.util.Comparator;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import java.util.regex.Pattern;
import java.util.stream.Stream;

/** Keeps the segments that a recovery is about to truncate, in a subdirectory that Kafka ignores. */
final class DiscardedSegments {
    /** The name of a log segment, which starts with its base offset. */
    private static final Pattern SEGMENT_NAME = Pattern.compile("\\d{20}\\.log");
    private static final int BASE_OFFSET_DIGITS = 20;

    private DiscardedSegments() {}

    /**
     * Saves the segments that may have records from an offset on, and syncs them. The log must not change during the call.
     *
     * @return their new directory, or empty if there are no such segments
     */
    static Optional<Path> save(Path partitionDirectory, long offset) throws IOException {
        Path savedDirectory = null;
        for (Path segment : listNewestFirst(partitionDirectory)) {
            boolean containsOffset = baseOffset(segment) <= offset;
            if (Files.size(segment) > 0) {
                if (savedDirectory == null) {
                    savedDirectory = createSubdirectory(partitionDirectory);
                }
                // Kafka truncates the segment with the offset in place, so it needs a copy. Kafka deletes the later segments,
                // so a hard link preserves them.
                Path saved = savedDirectory.resolve(segment.getFileName());
                if (containsOffset) {
                    Files.copy(segment, saved);
                } else {
                    Files.createLink(saved, segment);
                }
                DurableMarker.sync(saved);
            }
            if (containsOffset) {
                break;
            }
        }
        if (savedDirectory == null) {
            return Optional.empty();
        }
        DurableMarker.sync(savedDirectory);
        DurableMarker.sync(partitionDirectory);
        return Optional.of(savedDirectory);
    }

    private static List<Path> listNewestFirst(Path partitionDirectory) throws IOException {
        try (Stream<Path> files = Files.list(partitionDirectory)) {
            return files.filter(file -> SEGMENT_NAME.matcher(file.getFileName().toString()).matches())
                    .sorted(Comparator.reverseOrder())
                    .toList();
        }
    }

    private static long baseOffset(Path segment) {
        return Long.parseLong(segment.getFileName().toString().substring(0, BASE_OFFSET_DIGITS));
    }

    /** Creates a subdirectory with a unique name, and with the permissions of its parent. */
    private static Path createSubdirectory(Path parent) throws IOException {
        Set<PosixFilePermission> permissions = Files.getPosixFilePermissions(parent);
        return Files.createTempDirectory(parent, "walbridge-discarded-", PosixFilePermissions.asFileAttribute(permissions));
    }
}
