// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.pipelining;

import static io.walbridge.agent.hook.KafkaNames.LOG_OFFSET_METADATA;
import static io.walbridge.agent.hook.KafkaNames.MEMORY_RECORDS;
import static io.walbridge.agent.hook.KafkaNames.READ_RECORDS_INTO;
import static io.walbridge.agent.hook.KafkaNames.RECORDS_BUFFER;
import static io.walbridge.agent.hook.KafkaNames.UNIFIED_LOG;

import io.walbridge.agent.hook.HookMismatchException;
import io.walbridge.agent.hook.HookResolver;

import java.lang.invoke.MethodHandle;
import java.nio.ByteBuffer;
import java.util.Collection;
import java.util.Deque;
import java.util.Optional;

/** The members of Kafka that {@link RetryLookup} uses. */
public final class RetryHooks extends HookResolver {
    private static final String LOG_PACKAGE = "org.apache.kafka.storage.internals.log.";

    // An append.
    private final Class<?> appendOrigin = type(LOG_PACKAGE + "AppendOrigin");
    final MethodHandle clientOrigin = getter(appendOrigin, "CLIENT", appendOrigin);
    final MethodHandle buffer = method(RECORDS_BUFFER, ByteBuffer.class);

    // What a log remembers of its producers.
    private final Class<?> producerState = type(LOG_PACKAGE + "ProducerStateManager");
    private final Class<?> producerEntry = type(LOG_PACKAGE + "ProducerStateEntry");
    final MethodHandle producerStateOf = method(type(UNIFIED_LOG), "producerStateManager", producerState);
    final MethodHandle entryOf = method(producerState, "lastEntry", Optional.class, long.class);
    final MethodHandle producerEpoch = method(producerEntry, "producerEpoch", short.class);
    /** Returns the remembered batches of an entry, oldest first. */
    final MethodHandle batches = getter(producerEntry, "batchMetadata", Deque.class);
    /** Returns the base sequence of the oldest remembered batch. */
    final MethodHandle firstSequence = method(producerEntry, "firstSeq", int.class);
    /** Takes the last sequence number, the last offset, the offset delta and the timestamp. */
    final MethodHandle newBatch = constructor(type(LOG_PACKAGE + "BatchMetadata"), int.class, long.class, int.class, long.class);

    // Log segments and their offset indexes.
    private final Class<?> offsetIndex = type(LOG_PACKAGE + "OffsetIndex");
    private final Class<?> indexEntry = type(LOG_PACKAGE + "OffsetPosition");
    private final Class<?> segment = type("org.apache.kafka.storage.internals.log.LogSegment");
    final MethodHandle segments = method(type(UNIFIED_LOG), "logSegments", Collection.class);
    final MethodHandle baseOffset = method(segment, "baseOffset", long.class);
    final MethodHandle segmentSize = method(segment, "size", int.class);
    final MethodHandle indexOf = method(segment, "offsetIndex", offsetIndex);
    /** Returns the last index entry at or below an offset, or the start of the segment. */
    final MethodHandle lookup = method(offsetIndex, "lookup", indexEntry, long.class);
    final MethodHandle position = getter(indexEntry, "position", int.class);
    final MethodHandle recordsOf = method(segment, "log", type(READ_RECORDS_INTO.owner()));
    final MethodHandle readInto = method(READ_RECORDS_INTO, void.class, ByteBuffer.class, int.class);

    /** @throws HookMismatchException naming the first hook that is not as expected */
    public RetryHooks(ClassLoader loader) throws HookMismatchException {
        super(loader);
        requireFirstParameters(PipelineAdvice.VALIDATE_SEQUENCE, type(LOG_OFFSET_METADATA), type(MEMORY_RECORDS), appendOrigin);
    }
}
