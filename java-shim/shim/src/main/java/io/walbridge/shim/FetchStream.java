// SPDX-License-Identifier: Apache-2.0
package io.walbridge.shim;

import io.grpc.StatusException;
import io.walbridge.proto.v1.FetchLogSegmentRequest;
import io.walbridge.proto.v1.FetchLogSegmentResponse;
import org.apache.kafka.server.log.remote.storage.RemoteStorageException;

import java.io.IOException;
import java.io.InputStream;
import java.io.InterruptedIOException;
import java.nio.ByteBuffer;
import java.util.Objects;

/**
 * The response stream of one fetch. A checksum mismatch, a wrong length or a daemon error causes an IOException that
 * wraps a RemoteStorageException. Closing it cancels the call. Not thread-safe.
 */
final class FetchStream extends InputStream {

    private static final ByteBuffer EMPTY = ByteBuffer.allocate(0);

    private final BlockingCall<FetchLogSegmentRequest, FetchLogSegmentResponse> call;
    private final String operation;
    /** The bytes of the requested range that have not been received. */
    private long missingBytes;
    private ByteBuffer chunk = EMPTY;
    private boolean hasEnded;
    private boolean isClosed;
    /** The first error. Every later read throws it again, so that no read can mistake it for the end of the stream. */
    private RemoteStorageException failure;

    /** @param operation describes the fetch in error messages */
    FetchStream(BlockingCall<FetchLogSegmentRequest, FetchLogSegmentResponse> call, String operation, long length) {
        this.call = call;
        this.operation = operation;
        this.missingBytes = length;
    }

    @Override
    public int read() throws IOException {
        if (!fill()) {
            return -1;
        }
        return Byte.toUnsignedInt(chunk.get());
    }

    @Override
    public int read(byte[] target, int offset, int length) throws IOException {
        Objects.checkFromIndexSize(offset, length, target.length);
        if (length == 0) {
            return 0;
        }
        if (!fill()) {
            return -1;
        }
        int count = Math.min(length, chunk.remaining());
        chunk.get(target, offset, count);
        return count;
    }

    @Override
    public int available() {
        return chunk.remaining();
    }

    @Override
    public void close() {
        isClosed = true;
        chunk = EMPTY;
        call.close();
    }

    /** Waits until the current chunk has unread bytes. Returns false at the end of the stream. */
    private boolean fill() throws IOException {
        if (isClosed) {
            throw new IOException(operation + ": the stream is closed");
        }
        try {
            while (!hasEnded && !chunk.hasRemaining()) {
                nextChunk();
            }
        } catch (RemoteStorageException e) {
            if (e.getCause() instanceof InterruptedException) {
                InterruptedIOException interrupted = new InterruptedIOException(e.getMessage());
                interrupted.initCause(e);
                throw interrupted;
            }
            throw new IOException(e.getMessage(), e);
        }
        return chunk.hasRemaining();
    }

    /** Waits for the next chunk or EOF. */
    void nextChunk() throws RemoteStorageException {
        if (failure == null) {
            failure = receive();
        }
        if (failure != null) {
            chunk = EMPTY;
            call.close();
            throw failure;
        }
    }

    /** Receives the next chunk or EOF. Returns the error, or null. */
    private RemoteStorageException receive() {
        FetchLogSegmentResponse response;
        try {
            response = call.next();
        } catch (StatusException e) {
            return StatusMapping.exception(operation, e);
        } catch (InterruptedException e) {
            return StatusMapping.interrupted(operation, e);
        }
        if (response == null) {
            if (missingBytes != 0) {
                return new RemoteStorageException(operation + ": the response is " + missingBytes + " bytes short");
            }
            hasEnded = true;
            return null;
        }
        chunk = response.getChunk().asReadOnlyByteBuffer();
        missingBytes -= chunk.remaining();
        if (missingBytes < 0) {
            return new RemoteStorageException(operation + ": the response is longer than the requested range");
        }
        if (Checksum.of(response.getChunk()) != response.getCrc32C()) {
            return new RemoteStorageException(operation + ": CRC-32C mismatch in the daemon's response");
        }
        return null;
    }
}
