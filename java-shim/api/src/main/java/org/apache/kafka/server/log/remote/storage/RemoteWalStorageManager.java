// SPDX-License-Identifier: Apache-2.0
package org.apache.kafka.server.log.remote.storage;

import org.apache.kafka.common.Configurable;
import org.apache.kafka.common.record.Records;

import java.io.Closeable;
import java.io.IOException;
import java.io.InputStream;
import java.nio.ByteBuffer;
import java.util.List;

/**
 * KIP-1176's counterpart of {@link RemoteStorageManager} for active (write-ahead) log segments: stores sections of the
 * active segments of many partitions as one combined segment, and reads them back.
 *
 * <p>The two abstract methods have the KIP's signatures. Its {@code copyLogSegmentData} lacks the offsets and leader
 * epochs that a restore needs, so an overload adds them. By default the overload delegates to the KIP's method.
 *
 * <p>{@code Records} is erased from the signatures, so one jar supports all Kafka versions: 4.3 moved the class
 * to {@code org.apache.kafka.common.record.internal}. An implementation for all versions takes the elements as objects.
 *
 * <p>All methods may be called by many threads at once, after {@link #configure} has returned and until
 * {@link #close} is called.
 */
public interface RemoteWalStorageManager extends Configurable, Closeable {

    /**
     * Copies the given List of {@link Records} provided for the given {@code remoteWalCombinedLogSegmentMetadata}.
     * {@code remoteWalCombinedLogSegmentMetadata} contains the metadata for a list of segments to be copied. The list
     * of {@link Records} is the list of {@link org.apache.kafka.common.record.FileRecords} data objects to be copied
     * for each log segment.
     * <p>
     * This operation is expected to be idempotent. If a copy operation is retried and there is existing content already
     * written, it should be overwritten, and do not throw {@link RemoteStorageException}
     *
     * @param remoteWalCombinedLogSegmentMetadata metadata about the combined remote wal log segment.
     * @param recordsList                         a list of {@link Records} to be copied
     * @return RemoteWalCombinedLogSegmentMetadataUpdate which contains the metadata for the copied segments
     * @throws RemoteStorageException if there are any errors in storing the data of the segment.
     */
    RemoteWalCombinedLogSegmentMetadataUpdate copyLogSegmentData(
            RemoteWalCombinedLogSegmentMetadata remoteWalCombinedLogSegmentMetadata,
            List<Records> recordsList) throws RemoteStorageException;

    /**
     * Like {@link #copyLogSegmentData(RemoteWalCombinedLogSegmentMetadata, List)}, with the metadata of each
     * segment, so that logs can be restored from the stored data alone. Not in the KIP.
     *
     * @param remoteWalCombinedLogSegmentMetadata metadata about the combined remote wal log segment.
     * @param recordsList                         a list of {@link Records} to be copied
     * @param segments                            the metadata of each segment, in the order of {@code recordsList} and
     *                                            of the entries of {@code remoteWalCombinedLogSegmentMetadata}
     * @return RemoteWalCombinedLogSegmentMetadataUpdate which contains the metadata for the copied segments
     * @throws RemoteStorageException if there are any errors in storing the data of the segment.
     */
    default RemoteWalCombinedLogSegmentMetadataUpdate copyLogSegmentData(
            RemoteWalCombinedLogSegmentMetadata remoteWalCombinedLogSegmentMetadata,
            List<Records> recordsList,
            List<RemoteWalLogSegmentMetadata> segments) throws RemoteStorageException {
        return copyLogSegmentData(remoteWalCombinedLogSegmentMetadata, recordsList);
    }

    /**
     * Returns the remote log segment data file/object as InputStream for the given {@link RemoteWalLogSegmentMetadata}
     * starting from the given startPosition. The stream will end at the smaller of endPosition and the end of the
     * remote log segment data file/object.
     * <p>
     * Positions count from the segment's first byte, not from the combined segment's. The caller closes the stream.
     *
     * @param remoteLogSegmentMetadata metadata about the remote log segment.
     * @param startPosition            start position of log segment to be read, inclusive.
     * @param endPosition              end position of log segment to be read, inclusive.
     * @return input stream of the requested log segment data.
     * @throws RemoteStorageException          if there are any errors while fetching the desired segment.
     * @throws RemoteResourceNotFoundException the requested log segment is not found in the remote storage.
     */
    InputStream fetchLogSegment(RemoteWalLogSegmentMetadata remoteLogSegmentMetadata,
                                int startPosition,
                                int endPosition) throws RemoteStorageException;

    /**
     * Returns the data of whole log segments, concatenated. A follower calls it once for each Fetch response. By
     * default it calls {@link #fetchLogSegment} for each segment; an implementation can override it to combine or
     * parallelize the reads. Not in the KIP.
     *
     * @param segments metadata about the remote log segments, which may be empty.
     * @return a writable buffer, which the caller owns.
     * @throws RemoteStorageException if there are any errors while fetching one of the segments.
     */
    default ByteBuffer fetchLogSegments(List<RemoteWalLogSegmentMetadata> segments) throws RemoteStorageException {
        long total = segments.stream().mapToLong(each -> each.endFilePosition() - each.startFilePosition() + 1).sum();
        byte[] data = new byte[Math.toIntExact(total)];
        int size = 0;
        for (RemoteWalLogSegmentMetadata segment : segments) {
            int length = (int) (segment.endFilePosition() - segment.startFilePosition() + 1);
            try (InputStream stream = fetchLogSegment(segment, 0, length - 1)) {
                size += stream.readNBytes(data, size, length);
            } catch (IOException e) {
                throw new RemoteStorageException("fetch of " + segment.remoteLogSegmentId() + ": " + e, e);
            }
        }
        return ByteBuffer.wrap(data, 0, size);
    }
}
