// SPDX-License-Identifier: Apache-2.0
package io.walbridge.shim;

import com.google.protobuf.ByteString;

import java.util.zip.CRC32C;

/** Computes the CRC-32C of a chunk. */
final class Checksum {

    private Checksum() {
    }

    static int of(ByteString bytes) {
        CRC32C crc = new CRC32C();
        for (var part : bytes.asReadOnlyByteBufferList()) {
            crc.update(part);
        }
        return (int) crc.getValue();
    }
}
