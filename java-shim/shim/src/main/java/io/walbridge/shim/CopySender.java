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
 * Streams one upload request: the header, the bytes of the sections, and the trailer. Each byte is
 * read once, so checksums cover exactly the bytes sent. Small sections share chunks.
 */
final class CopySender {

    private final BlockingCall<CopyLogSegmentDataRequest, CopyLogSegmentDataResponse> call;
    private final int chunkBytes;
    private final List<ByteString> chunk = new ArrayList<>();
    private int pending;

    CopySender(BlockingCall<CopyLogSegmentDataRequest, CopyLogSegmentDataResponse> call, int chunkBytes) {
        this.call = call;
        this.chunkBytes = chunkBytes;
    }

    /**
     * Returns false if the call ended early.
     *
     * @throws IOException if a section cannot be read; without the trailer, the daemon discards the request
     */
    boolean send(CopyHeader header, List<? extends Section> sections) throws IOException, InterruptedException {
        if (!call.send(CopyLogSegmentDataRequest.newBuilder().setHeader(header).build())) {
            return false;
        }
        CopyTrailer.Builder trailer = CopyTrailer.newBuilder();
        for (Section section : sections) {
            CRC32C crc = new CRC32C();
            int size = section.sizeInBytes();
            for (int position = 0; position < size; ) {
                ByteBuffer bytes = section.read(position, Math.min(chunkBytes - pending, size - position));
                position += bytes.remaining();
                crc.update(bytes.duplicate());
                if (!add(bytes)) {
                    return false;
                }
            }
            trailer.addCrc32C((int) crc.getValue());
        }
        return flush() && call.send(CopyLogSegmentDataRequest.newBuilder().setTrailer(trailer).build());
    }

    private boolean add(ByteBuffer bytes) throws InterruptedException {
        pending += bytes.remaining();
        chunk.add(UnsafeByteOperations.unsafeWrap(bytes));
        return pending < chunkBytes || flush();
    }

    private boolean flush() throws InterruptedException {
        if (pending == 0) {
            return true;
        }
        ByteString bytes = ByteString.copyFrom(chunk);
        chunk.clear();
        pending = 0;
        return call.send(CopyLogSegmentDataRequest.newBuilder().setChunk(bytes).build());
    }
}
