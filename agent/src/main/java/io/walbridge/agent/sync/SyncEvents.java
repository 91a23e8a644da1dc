// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.sync;

import io.walbridge.agent.broker.LogHooks;
import io.walbridge.agent.hook.HookMismatchException;

import java.util.Map;
import java.util.Optional;

/** The entry point for {@link SyncAdvice}. It is public because the advice is inlined into Kafka's classes. */
public final class SyncEvents {
    /** Null if the broker cannot run the synchronous backup. */
    private static volatile KafkaWatermarkCap cap;

    private SyncEvents() {}

    /** Caps the high watermarks from now on. Call it before the broker has a partition. */
    public static void install(Object replicaManager, Map<String, ?> properties) throws HookMismatchException {
        ClassLoader loader = replicaManager.getClass().getClassLoader();
        cap = new KafkaWatermarkCap(new LogHooks(loader), new SyncHooks(loader), replicaManager, properties);
    }

    /** Returns empty unless the cap has been installed. */
    public static Optional<KafkaWatermarkCap> cap() {
        return Optional.ofNullable(cap);
    }

    /** See {@link KafkaWatermarkCap#checkBatchSize}. */
    public static void appending(Object log, Object records, Object origin) {
        KafkaWatermarkCap installed = cap;
        if (installed != null) {
            installed.checkBatchSize(log, records, origin);
        }
    }

    /** Caps a proposed high watermark of a UnifiedLog. It and the result are LogOffsetMetadata. */
    public static Object capHighWatermark(Object log, Object proposed) {
        KafkaWatermarkCap installed = cap;
        return installed == null ? proposed : installed.limit(log, proposed);
    }
}
