// SPDX-License-Identifier: Apache-2.0
package io.walbridge.shim;

import com.google.protobuf.ByteString;
import com.google.protobuf.UnsafeByteOperations;
import io.grpc.StatusException;
import io.walbridge.proto.v1.CopyHeader;
import io.walbridge.proto.v1.CopyLogSegmentDataRequest;
import io.walbridge.proto.v1.CopyTrailer;

import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.ArrayList;
import java.util.List;
import java.util.zip.CRC32C;

/**
 * Streams the request of one copy: the header, the bytes of the sections in chunks, and a trailer with each section's checksum.
 * Each byte is read once, so the checksums cover exactly the bytes that were sent. Small sections share a chunk.
 */
final class CopySender {

    /** The record bytes in one message. This bounds the memory of a copy that reads FileRecords. */
    private static final int MAX_CHUNK_BYTES = 256 << 10;

    private final CopyCall call;
    /** The parts of the chunk that has not been sent yet. */
    private final List<ByteString> chunkParts = new ArrayList<>();
    private int chunkBytes;

    CopySender(CopyCall call) {
        this.call = call;
    }

    /** @throws IOException if a section cannot be read. The daemon then gets no trailer, and discards the request. */
    void send(CopyHeader header, List<? extends Section> sections) throws IOException, InterruptedException, StatusException {
        call.send(CopyLogSegmentDataRequest.newBuilder().setHeader(header).build());
        CopyTrailer.Builder trailer = CopyTrailer.newBuilder();
        for (Section section : sections) {
            trailer.addCrc32C(sendSection(section));
        }
        if (chunkBytes > 0) {
            sendChunk();
        }
        call.send(CopyLogSegmentDataRequest.newBuilder().setTrailer(trailer).build());
    }

    /** Adds a section's bytes to the chunks, sends each full chunk, and returns the section's CRC-32C. */
    private int sendSection(Section section) throws IOException, InterruptedException, StatusException {
        CRC32C crc = new CRC32C();
        int size = section.sizeInBytes();
        int position = 0;
        while (position < size) {
            int length = Math.min(MAX_CHUNK_BYTES - chunkBytes, size - position);
            ByteBuffer bytes = section.read(position, length);
            position += bytes.remaining();
            chunkBytes += bytes.remaining();
            crc.update(bytes.duplicate());
            chunkParts.add(UnsafeByteOperations.unsafeWrap(bytes));
            if (chunkBytes >= MAX_CHUNK_BYTES) {
                sendChunk();
            }
        }
        return (int) crc.getValue();
    }

    private void sendChunk() throws InterruptedException, StatusException {
        ByteString chunk = ByteString.copyFrom(chunkParts);
        chunkParts.clear();
        chunkBytes = 0;
        call.send(CopyLogSegmentDataRequest.newBuilder().setChunk(chunk).build());
    }
}
