// SPDX-License-Identifier: Apache-2.0
package io.walbridge.simulator.storage;

import org.apache.kafka.common.message.FetchResponseData;
import org.apache.kafka.common.message.ProduceRequestData;

import java.io.IOException;
import java.lang.reflect.InvocationTargetException;
import java.nio.ByteBuffer;
import java.util.Optional;

/** Calls Kafka's record classes by reflection, because Kafka 4.3 moved them to another package. */
public final class KafkaRecords {
    private KafkaRecords() {}

    /** Returns the size of the records in one partition of a Produce request. */
    public static int sizeOf(ProduceRequestData.PartitionProduceData partition) {
        try {
            return sizeOf(partition.getClass().getMethod("records").invoke(partition));
        } catch (ReflectiveOperationException e) {
            throw new LinkageError("cannot get a request's records", e);
        }
    }

    /** Returns the offset after the last whole batch in one partition of a Fetch response, if it has one. */
    public static Optional<Long> endOffset(FetchResponseData.PartitionData partition) {
        try {
            Object records = partition.getClass().getMethod("records").invoke(partition);
            Long endOffset = null;
            if (records != null) {
                for (Object batch : (Iterable<?>) records.getClass().getMethod("batches").invoke(records)) {
                    endOffset = (Long) batch.getClass().getMethod("lastOffset").invoke(batch) + 1;
                }
            }
            return Optional.ofNullable(endOffset);
        } catch (ReflectiveOperationException e) {
            throw new LinkageError("cannot get a response's batches", e);
        }
    }

    static int sizeOf(Object records) {
        try {
            return (int) records.getClass().getMethod("sizeInBytes").invoke(records);
        } catch (ReflectiveOperationException e) {
            throw new LinkageError("cannot get the size of " + records.getClass(), e);
        }
    }

    /** Appends MemoryRecords to a buffer. */
    static void copy(Object records, ByteBuffer target) throws IOException {
        Class<?> type = records.getClass();
        int size = sizeOf(records);
        ByteBuffer section = target.slice(target.position(), size);
        target.position(target.position() + size);
        try {
            section.put((ByteBuffer) type.getMethod("buffer").invoke(records));
        } catch (InvocationTargetException e) {
            throw new IOException(e.getCause());
        } catch (ReflectiveOperationException e) {
            throw new LinkageError("cannot read " + type, e);
        }
    }
}
