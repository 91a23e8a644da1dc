// SPDX-License-Identifier: Apache-2.0
package org.apache.kafka.server.log.remote.storage;

import org.apache.kafka.common.Configurable;
import org.apache.kafka.common.record.Records;

import java.io.Closeable;
import java.io.IOException;
import java.io.InputStream;
import java.nio.ByteBuffer;
import java.util.List;
import java.util.concurrent.Executor;
import java.util.concurrent.Future;
import java.util.concurrent.FutureTask;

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
     * Stores sections of many partitions as one combined segment, and returns once they can be fetched.
     *
     * <p>After a failure, the caller may copy the same records again. That must succeed, whether or not the failed call has
     * stored anything. The KIP has a retry overwrite the earlier copy; writing a new object also works.
     *
     * @param remoteWalCombinedLogSegmentMetadata has one entry for each section
     * @param recordsList the record batches of each section, in the order of the entries
     * @return the location of the combined segment, and the positions of each section in it
     * @throws RemoteWalDeclinedException if a copy for the relay is not worth storing
     * @throws RemoteWalRejectedException if a retry cannot store these sections
     * @throws RemoteWalFencedException if the broker was restored on another host
     * @throws RemoteStorageException in every other case in which some sections are not known to be stored
     */
    RemoteWalCombinedLogSegmentMetadataUpdate copyLogSegmentData(
            RemoteWalCombinedLogSegmentMetadata remoteWalCombinedLogSegmentMetadata,
            List<Records> recordsList) throws RemoteStorageException;

    /**
     * Like {@link #copyLogSegmentData(RemoteWalCombinedLogSegmentMetadata, List)}, but also passes each section's offsets and
     * leader epochs, so that a log can be restored from the stored data alone. Not in the KIP.
     *
     * @param segments describes each section, in the order of {@code recordsList}
     */
    default RemoteWalCombinedLogSegmentMetadataUpdate copyLogSegmentData(
            RemoteWalCombinedLogSegmentMetadata remoteWalCombinedLogSegmentMetadata,
            List<Records> recordsList,
            List<RemoteWalLogSegmentMetadata> segments) throws RemoteStorageException {
        return copyLogSegmentData(remoteWalCombinedLogSegmentMetadata, recordsList);
    }

    /**
     * Reads a range of bytes from one stored section. Positions count from the section's first byte, and not from that of the
     * combined segment.
     *
     * @param remoteLogSegmentMetadata the section, with the location that its copy has returned
     * @param startPosition the first byte
     * @param endPosition the last byte, inclusive; it may be beyond the end of the section
     * @return a stream that the caller must close
     * @throws RemoteResourceNotFoundException if the combined segment does not exist, for example because it has expired
     * @throws RemoteStorageException if the read fails for another reason
     */
    InputStream fetchLogSegment(RemoteWalLogSegmentMetadata remoteLogSegmentMetadata,
                                int startPosition,
                                int endPosition) throws RemoteStorageException;

    /**
     * Starts to read whole sections, and returns without blocking. A follower calls it once for each Fetch response, on its replica
     * fetcher thread, and cancels the future when its deadline has passed. Not in the KIP.
     *
     * <p>By default it calls {@link #fetchLogSegment} for each section, on the executor. An implementation can override it to combine
     * or parallelize the reads, and needs no executor if its client is asynchronous.
     *
     * @param segments may be empty
     * @param executor runs blocking work on a thread that may be interrupted
     * @return the sections' bytes, concatenated, in a writable buffer that the caller owns. The future fails if any section cannot
     *     be read.
     * @throws java.util.concurrent.RejectedExecutionException if the executor has no free thread
     */
    default Future<ByteBuffer> fetchLogSegments(List<RemoteWalLogSegmentMetadata> segments, Executor executor) {
        FutureTask<ByteBuffer> task = new FutureTask<>(() -> fetchEach(segments));
        executor.execute(task);
        return task;
    }

    private ByteBuffer fetchEach(List<RemoteWalLogSegmentMetadata> segments) throws RemoteStorageException {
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
