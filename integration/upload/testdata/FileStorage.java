// SPDX-License-Identifier: Apache-2.0
package com.example;

import java.io.ByteArrayInputStream;
import java.io.IOException;
import java.io.InputStream;
import java.nio.ByteBuffer;
import java.nio.file.*;
import java.util.*;
import org.apache.kafka.server.log.remote.storage.*;
import org.apache.kafka.server.log.remote.storage.RemoteWalCombinedLogSegmentMetadata.RemoteLogSegmentMetadataEntry;

/**
 * A third-party storage manager that writes each section to a file: a line of metadata, then the record batches. It uses
 * raw types and reflection because Kafka 4.3 moved {@code Records} to another package.
 */
public final class FileStorage implements RemoteWalStorageManager {
    private Path root;

    @Override
    public void configure(Map<String, ?> configs) {
        root = Path.of(configs.get("dir").toString(), configs.get("cluster.id").toString());
    }

    @Override
    public RemoteWalCombinedLogSegmentMetadataUpdate copyLogSegmentData(
            RemoteWalCombinedLogSegmentMetadata combined, List records, List sections) throws RemoteStorageException {
        if (Thread.currentThread().getContextClassLoader() != getClass().getClassLoader()) {
            throw new RemoteStorageException("the context class loader is not the plugin's class loader");
        }
        try {
            List<RemoteLogSegmentMetadataEntry> entries = new ArrayList<>();
            for (int i = 0; i < sections.size(); i++) {
                var section = (RemoteWalLogSegmentMetadata) sections.get(i);
                byte[] batches = toBytes(records.get(i));
                write(section, batches);
                entries.add(new RemoteLogSegmentMetadataEntry(section.remoteLogSegmentId(), 0, batches.length - 1));
            }
            return new RemoteWalCombinedLogSegmentMetadataUpdate(combined.combinedSegmentId(), entries,
                    Optional.empty(), RemoteLogSegmentState.COPY_SEGMENT_FINISHED, combined.brokerId(), 0);
        } catch (IOException | ReflectiveOperationException e) {
            throw new RemoteStorageException(e);
        }
    }

    @Override
    public RemoteWalCombinedLogSegmentMetadataUpdate copyLogSegmentData(
            RemoteWalCombinedLogSegmentMetadata combined, List records) {
        throw new UnsupportedOperationException("the agent must call the overload with section metadata");
    }

    @Override
    public InputStream fetchLogSegment(RemoteWalLogSegmentMetadata section, int from, int to)
            throws RemoteStorageException {
        try {
            var in = new ByteArrayInputStream(Files.readAllBytes(path(section)));
            while (in.read() != '\n') {} // Skips the metadata.
            return in;
        } catch (IOException e) {
            throw new RemoteResourceNotFoundException(path(section).toString(), e);
        }
    }

    @Override
    public void close() {}

    private Path path(RemoteWalLogSegmentMetadata section) {
        return root.resolve(section.topicIdPartition().topicPartition().toString())
                .resolve(section.startOffset() + "-" + section.endOffset() + "-" + section.leaderEpoch());
    }

    /** Writes atomically, because the test kills the broker. */
    private void write(RemoteWalLogSegmentMetadata section, byte[] batches) throws IOException {
        Files.createDirectories(path(section).getParent());
        Path temporary = Files.createTempFile(root.getParent(), null, null);
        Files.writeString(temporary, "%d %d %d %d %s %d\n".formatted(section.startOffset(), section.endOffset(),
                section.leaderEpoch(), section.brokerEpoch(), section.logDirId(), section.segmentBytes()));
        Files.write(temporary, batches, StandardOpenOption.APPEND);
        Files.move(temporary, path(section), StandardCopyOption.ATOMIC_MOVE);
    }

    private static byte[] toBytes(Object records) throws ReflectiveOperationException {
        Class<?> type = records.getClass();
        ByteBuffer bytes = ByteBuffer.allocate((int) type.getMethod("sizeInBytes").invoke(records));
        if (type.getSimpleName().equals("MemoryRecords")) {
            bytes.put((ByteBuffer) type.getMethod("buffer").invoke(records));
        } else {
            type.getMethod("readInto", ByteBuffer.class, int.class).invoke(records, bytes, 0);
        }
        return bytes.array();
    }
}
