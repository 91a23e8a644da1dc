// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.checkpoint;

import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.channels.FileChannel;
import java.nio.file.Files;
import java.nio.file.NoSuchFileException;
import java.nio.file.Path;
import java.nio.file.StandardCopyOption;
import java.nio.file.StandardOpenOption;
import java.util.Arrays;
import java.util.zip.CRC32C;

/** A file with a trailing CRC-32C that is replaced atomically. Not thread-safe. */
final class ChecksummedFile {
    /** Bounds the memory for reading a corrupt file. A checkpoint of a hundred thousand partitions takes about 25 MB. */
    private static final long MAX_BYTES = 128L * 1024 * 1024;

    private final Path path;
    private final Path temporary;

    ChecksummedFile(Path path) {
        this.path = path;
        temporary = path.resolveSibling(path.getFileName() + ".tmp");
    }

    /** Returns the content, or null if the file is missing. Throws IOException if it is corrupt. */
    byte[] read() throws IOException {
        byte[] bytes;
        try {
            long size = Files.size(path);
            if (size > MAX_BYTES) {
                throw new IOException(path + " has " + size + " bytes, which exceeds the limit of " + MAX_BYTES
                        + " bytes");
            }
            bytes = Files.readAllBytes(path);
        } catch (NoSuchFileException e) {
            return null;
        }
        int length = bytes.length - Integer.BYTES;
        if (length < 0 || ByteBuffer.wrap(bytes).getInt(length) != crc(bytes, length)) {
            throw new IOException(path + " is corrupt: CRC-32C mismatch over " + bytes.length + " bytes");
        }
        return Arrays.copyOf(bytes, length);
    }

    /** Writes and syncs a temporary file, and then renames it. */
    void write(byte[] content) throws IOException {
        ByteBuffer buffer = ByteBuffer.allocate(content.length + Integer.BYTES);
        buffer.put(content).putInt(crc(content, content.length)).flip();
        try (FileChannel channel = FileChannel.open(temporary, StandardOpenOption.CREATE, StandardOpenOption.WRITE,
                StandardOpenOption.TRUNCATE_EXISTING)) {
            while (buffer.hasRemaining()) {
                channel.write(buffer);
            }
            channel.force(true);
        }
        Files.move(temporary, path, StandardCopyOption.ATOMIC_MOVE);
    }

    @Override
    public String toString() {
        return path.toString();
    }

    /** Returns the CRC-32C of the leading bytes. */
    private static int crc(byte[] bytes, int length) {
        CRC32C crc = new CRC32C();
        crc.update(bytes, 0, length);
        return (int) crc.getValue();
    }
}
