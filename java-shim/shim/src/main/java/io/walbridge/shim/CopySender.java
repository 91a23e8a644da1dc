// SPDX-License-Identifier: Apache-2.0
package io.walbridge.shim;

import com.google.protobuf.ByteString;
import com.google.protobuf.UnsafeByteOperations;
import io.walbridge.proto.v1.CopyHeader;
import io.walbridge.proto.v1.CopyLogSegmentDataRequest;
import io.walbridge.proto.v1.CopyLogSegmentDataResponse;
import io.walbridge.proto.v1.CopyTrailer;

import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.ArrayList;
import java.util.List;
import java.util.zip.CRC32C;

/**
 * Streams one upload request: the header, the bytes of the sections in chunks, and a trailer with each section's checksum.
 * Each byte is read once, so the checksums cover exactly the bytes that were sent. Small sections share a chunk.
 */
final class CopySender {

    private final BlockingCall<CopyLogSegmentDataRequest, CopyLogSegmentDataResponse> call;
    private final int maxChunkBytes;
    /** The parts of the chunk that has not been sent yet. */
    private final List<ByteString> chunkParts = new ArrayList<>();
    private int chunkBytes;

    CopySender(BlockingCall<CopyLogSegmentDataRequest, CopyLogSegmentDataResponse> call, int maxChunkBytes) {
        this.call = call;
        this.maxChunkBytes = maxChunkBytes;
    }

    /**
     * Sends the whole request. Returns false if the call ended before that.
     *
     * @throws IOException if a section cannot be read. The daemon then gets no trailer, and discards the request.
     */
    boolean send(CopyHeader header, List<? extends Section> sections) throws IOException, InterruptedException {
        if (!call.send(CopyLogSegmentDataRequest.newBuilder().setHeader(header).build())) {
            return false;
        }
        CopyTrailer.Builder trailer = CopyTrailer.newBuilder();
        for (Section section : sections) {
            CRC32C crc = new CRC32C();
            if (!sendSection(section, crc)) {
                return false;
            }
            trailer.addCrc32C((int) crc.getValue());
        }
        if (!sendChunk()) {
            return false;
        }
        return call.send(CopyLogSegmentDataRequest.newBuilder().setTrailer(trailer).build());
    }

    /** Adds a section's bytes to the checksum and to the chunks, and sends each full chunk. Returns false if the call ended. */
    private boolean sendSection(Section section, CRC32C crc) throws IOException, InterruptedException {
        int size = section.sizeInBytes();
        int position = 0;
        while (position < size) {
            int length = Math.min(maxChunkBytes - chunkBytes, size - position);
            ByteBuffer bytes = section.read(position, length);
            position += bytes.remaining();
            chunkBytes += bytes.remaining();
            crc.update(bytes.duplicate());
            chunkParts.add(UnsafeByteOperations.unsafeWrap(bytes));
            if (chunkBytes >= maxChunkBytes && !sendChunk()) {
                return false;
            }
        }
        return true;
    }

    /** Sends the current chunk, unless it is empty. Returns false if the call has ended. */
    private boolean sendChunk() throws InterruptedException {
        if (chunkBytes == 0) {
            return true;
        }
        ByteString chunk = ByteString.copyFrom(chunkParts);
        chunkParts.clear();
        chunkBytes = 0;
        return call.send(CopyLogSegmentDataRequest.newBuilder().setChunk(chunk).build());
    }
}
