// SPDX-License-Identifier: Apache-2.0
package io.walbridge.shim;

import org.apache.kafka.common.record.Records;

import java.io.File;
import java.io.IOException;
import java.io.RandomAccessFile;
import java.nio.ByteBuffer;
import java.nio.file.Path;
import java.util.List;

/** Creates MemoryRecords and FileRecords by reflection, because Kafka 4.3 moved them to another package. */
final class TestRecords {

    private TestRecords() {
    }

    static Object inMemory(byte[] bytes) throws ReflectiveOperationException {
        return type("MemoryRecords").getMethod("readableRecords", ByteBuffer.class)
                .invoke(null, ByteBuffer.wrap(bytes));
    }

    static Object inFile(Path file) throws ReflectiveOperationException {
        return type("FileRecords").getMethod("open", File.class).invoke(null, file.toFile());
    }

    static Object slice(Object fileRecords, int position, int size) throws ReflectiveOperationException {
        return fileRecords.getClass().getMethod("slice", int.class, int.class).invoke(fileRecords, position, size);
    }

    /** Returns FileRecords backed by a sparse file. */
    static Object sparse(Path file, long size) throws IOException, ReflectiveOperationException {
        try (RandomAccessFile f = new RandomAccessFile(file.toFile(), "rw")) {
            f.setLength(size);
        }
        return inFile(file);
    }

    @SuppressWarnings("unchecked")
    static List<Records> list(Object... records) {
        return (List<Records>) (List<?>) List.of(records);
    }

    private static Class<?> type(String name) throws ClassNotFoundException {
        try {
            return Class.forName("org.apache.kafka.common.record." + name);
        } catch (ClassNotFoundException since43) {
            return Class.forName("org.apache.kafka.common.record.internal." + name);
        }
    }
}
