// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.accounting;

import static io.walbridge.agent.hook.KafkaNames.APPEND_TO_LEADER;
import static io.walbridge.agent.hook.KafkaNames.MEMORY_RECORDS;
import static io.walbridge.agent.hook.KafkaNames.RECORDS_BUFFER;

import io.walbridge.agent.hook.HookMismatchException;
import io.walbridge.agent.hook.HookResolver;

import java.io.Closeable;
import java.lang.invoke.MethodHandle;
import java.nio.ByteBuffer;
import java.util.Collection;

/** The members of Kafka that only the traffic accounting uses. It also needs the BrokerHooks and the QueryHooks. */
public final class AccountingHooks extends HookResolver {
    // The batches of a produce request, and whether their records have keys. BufferSupplier moved in Kafka 4.4.
    private final Class<?> memoryRecords = type(MEMORY_RECORDS);
    private final Class<?> bufferSupplier =
            type("org.apache.kafka.common.utils.internals.BufferSupplier", "org.apache.kafka.common.utils.BufferSupplier");
    final MethodHandle buffer = method(RECORDS_BUFFER, ByteBuffer.class);
    final MethodHandle batches = method(memoryRecords, "batches", Iterable.class);
    /** Reads the BufferSupplier that keeps no buffers, which is the argument of {@link #recordHeaders}. */
    final MethodHandle noBuffers = getter(bufferSupplier, "NO_CACHING", bufferSupplier);
    /** Iterates over a batch's records without reading their keys and values. */
    final MethodHandle recordHeaders =
            method(recordType("MutableRecordBatch"), "skipKeyValueIterator", Closeable.class, bufferSupplier);
    final MethodHandle hasKey = method(recordType("Record"), "hasKey", boolean.class);

    /** Compresses a sample with the zstd library that Kafka ships, to estimate what compression would save. */
    final MethodHandle compress = method(type("com.github.luben.zstd.Zstd"), "compress", byte[].class, byte[].class);

    /** Returns the topics of a ShareFetch response. It cannot be called directly, because its return type changed in Kafka 4.1. */
    final MethodHandle sharedTopics =
            method(type("org.apache.kafka.common.message.ShareFetchResponseData"), "responses", Collection.class);

    /** @throws HookMismatchException naming the first hook that is not as expected */
    public AccountingHooks(ClassLoader loader) throws HookMismatchException {
        super(loader);
        requireWoven(AccountingAdvice.MODULE);
        // The advice accesses these parameters by position, and recognizes a producer's append by the name of its origin.
        Class<?> appendOrigin = type("org.apache.kafka.storage.internals.log.AppendOrigin");
        requireFirstParameters(APPEND_TO_LEADER, memoryRecords, appendOrigin);
        getter(appendOrigin, "CLIENT", appendOrigin);
        requireSendResponse();
    }
}
