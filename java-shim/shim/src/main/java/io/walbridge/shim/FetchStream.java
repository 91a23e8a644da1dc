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
    private long missing;
    private ByteBuffer chunk = EMPTY;
    private boolean ended;
    private boolean closed;
    private RemoteStorageException failure;

    FetchStream(BlockingCall<FetchLogSegmentRequest, FetchLogSegmentResponse> call, String operation, long length) {
        this.call = call;
        this.operation = operation;
        this.missing = length;
    }

    @Override
    public int read() throws IOException {
        return fill() ? chunk.get() & 0xff : -1;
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
        int n = Math.min(length, chunk.remaining());
        chunk.get(target, offset, n);
        return n;
    }

    @Override
    public int available() {
        return chunk.remaining();
    }

    @Override
    public void close() {
        closed = true;
        chunk = EMPTY;
        call.close();
    }

    private boolean fill() throws IOException {
        if (closed) {
            throw new IOException(operation + ": the stream is closed");
        }
        try {
            while (!ended && !chunk.hasRemaining()) {
                nextChunk();
            }
        } catch (RemoteStorageException e) {
            if (e.getCause() instanceof InterruptedException) {
                throw (IOException) new InterruptedIOException(e.getMessage()).initCause(e);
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
            // The failure is sticky, so that a later read cannot mistake it for EOF.
            chunk = EMPTY;
            call.close();
            throw failure;
        }
    }

    /** Receives the next chunk or EOF. Returns the error, or null. */
    private RemoteStorageException receive() {
        FetchLogSegmentResponse reply;
        try {
            reply = call.next();
        } catch (StatusException e) {
            return StatusMapping.exception(operation, e);
        } catch (InterruptedException e) {
            return StatusMapping.interrupted(operation, e);
        }
        if (reply == null) {
            ended = missing == 0;
            return ended ? null
                    : new RemoteStorageException(operation + ": the response is " + missing + " bytes short");
        }
        chunk = reply.getChunk().asReadOnlyByteBuffer();
        missing -= chunk.remaining();
        if (missing < 0) {
            return new RemoteStorageException(operation + ": the response is longer than the requested range");
        }
        if (Checksum.of(reply.getChunk()) != reply.getCrc32C()) {
            return new RemoteStorageException(operation + ": CRC-32C mismatch in the daemon's response");
        }
        return null;
    }
}
