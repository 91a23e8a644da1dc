// SPDX-License-Identifier: Apache-2.0
package com.example;

import java.io.*;
import java.nio.ByteBuffer;
import java.nio.file.*;
import java.util.*;
import org.apache.kafka.server.log.remote.storage.*;
import org.apache.kafka.server.log.remote.storage.RemoteWalCombinedLogSegmentMetadata.RemoteLogSegmentMetadataEntry;

/**
 * A storage manager with only KIP-1176's two methods. It writes each combined segment to a file in a shared directory,
 * and appends the size of each fetch to another. Raw types and reflection make it work with every Kafka version.
 */
public final class PlainStorage implements RemoteWalStorageManager {
    private Path root;

    @Override
    public void configure(Map<String, ?> configs) {
        root = Path.of(configs.get("dir").toString());
    }

    @Override
    public RemoteWalCombinedLogSegmentMetadataUpdate copyLogSegmentData(
            RemoteWalCombinedLogSegmentMetadata combined, List records) throws RemoteStorageException {
        List<RemoteLogSegmentMetadataEntry> entries = new ArrayList<>();
        try (var file = new RandomAccessFile(root.resolve(combined.combinedSegmentId().toString()).toFile(), "rw")) {
            for (RemoteLogSegmentMetadataEntry entry : combined.remoteLogSegmentMetadataEntries()) {
                long start = file.length();
                file.write(toBytes(records.get(entries.size())));
                entries.add(new RemoteLogSegmentMetadataEntry(entry.remoteLogSegmentId(), start, file.length() - 1));
            }
        } catch (IOException | ReflectiveOperationException e) {
            throw new RemoteStorageException(e);
        }
        return new RemoteWalCombinedLogSegmentMetadataUpdate(combined.combinedSegmentId(), entries, Optional.empty(),
                RemoteLogSegmentState.COPY_SEGMENT_FINISHED, combined.brokerId(), System.currentTimeMillis());
    }

    @Override
    public InputStream fetchLogSegment(RemoteWalLogSegmentMetadata segment, int from, int to)
            throws RemoteStorageException {
        try (var file = new RandomAccessFile(root.resolve(segment.combinedSegmentId().get().toString()).toFile(), "r")) {
            byte[] bytes = new byte[to - from + 1];
            file.seek(segment.startFilePosition() + from);
            file.readFully(bytes);
            Files.writeString(root.resolve("fetches"), bytes.length + "\n", StandardOpenOption.APPEND);
            return new ByteArrayInputStream(bytes);
        } catch (IOException e) {
            throw new RemoteStorageException(e);
        }
    }

    @Override
    public void close() {}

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
