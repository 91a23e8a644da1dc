// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.accounting;

import io.walbridge.agent.hook.HookMismatchException;
import io.walbridge.agent.hook.HookResolver;

import java.io.Closeable;
import java.lang.invoke.MethodHandle;
import java.nio.ByteBuffer;
import java.util.Collection;

/** The members of Kafka that the traffic accounting uses, besides the {@link BrokerHooks}. */
public final class AccountingHooks extends HookResolver {
    // The records of a batch. The class of the buffers moved in 4.4.
    private final Class<?> buffers =
            type("org.apache.kafka.common.utils.internals.BufferSupplier", "org.apache.kafka.common.utils.BufferSupplier");
    final MethodHandle noBuffers = getter(buffers, "NO_CACHING", buffers);
    final MethodHandle buffer = method(recordType("MemoryRecords"), "buffer", ByteBuffer.class);
    final MethodHandle batches = method(recordType("MemoryRecords"), "batches", Iterable.class);
    final MethodHandle recordHeaders = method(recordType("MutableRecordBatch"), "skipKeyValueIterator", Closeable.class, buffers);
    final MethodHandle hasKey = method(recordType("Record"), "hasKey", boolean.class);
    final MethodHandle compress = method(type("com.github.luben.zstd.Zstd"), "compress", byte[].class, byte[].class);

    /** Its return type changed in 4.1. */
    final MethodHandle sharedTopics =
            method(type("org.apache.kafka.common.message.ShareFetchResponseData"), "responses", Collection.class);

    /** @throws HookMismatchException naming the first hook that is not as expected */
    public AccountingHooks(ClassLoader loader) throws HookMismatchException {
        super(loader);
        woven(AccountingAdvice.MODULE);
    }
}
