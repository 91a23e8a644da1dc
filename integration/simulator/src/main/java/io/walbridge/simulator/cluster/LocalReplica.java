// SPDX-License-Identifier: Apache-2.0
package io.walbridge.simulator.cluster;

import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.config.AbstractConfig;

import java.lang.reflect.Method;
import java.util.Optional;

/** A view of one broker's replica of a partition. It takes no lock, and stays readable after the replica or the broker has stopped. */
public final class LocalReplica {
    private static final Method ONLINE_PARTITION = method(type("kafka.server.ReplicaManager"), "onlinePartition", TopicPartition.class);
    private static final Class<?> PARTITION = type("kafka.cluster.Partition");
    private static final Method IS_LEADER = method(PARTITION, "isLeader");
    private static final Method LOG = method(PARTITION, "log");
    /** Kafka 4.1 moved the class UnifiedLog to another package. */
    private static final Class<?> UNIFIED_LOG = method(PARTITION, "localLogOrException").getReturnType();
    private static final Method HIGH_WATERMARK = method(UNIFIED_LOG, "highWatermark");
    private static final Method LOG_START_OFFSET = method(UNIFIED_LOG, "logStartOffset");
    private static final Method CONFIG = method(UNIFIED_LOG, "config");
    private static final Method IS_DEFINED = method(type("scala.Option"), "isDefined");
    private static final Method GET = method(type("scala.Option"), "get");

    private final Object partition;
    private final Object log;

    private LocalReplica(Object partition, Object log) {
        this.partition = partition;
        this.log = log;
    }

    /** Returns empty if the broker has no such replica, or if its log directory is offline. */
    static Optional<LocalReplica> find(Object replicaManager, TopicPartition name) {
        return toOptional(call(ONLINE_PARTITION, replicaManager, name))
                .flatMap(partition -> toOptional(call(LOG, partition)).map(log -> new LocalReplica(partition, log)));
    }

    public boolean isLeader() {
        return (Boolean) call(IS_LEADER, partition);
    }

    public long highWatermark() {
        return (Long) call(HIGH_WATERMARK, log);
    }

    public long retentionMs() {
        return ((AbstractConfig) call(CONFIG, log)).getLong("retention.ms");
    }

    public long logStartOffset() {
        return (Long) call(LOG_START_OFFSET, log);
    }

    private static Optional<Object> toOptional(Object scalaOption) {
        return (Boolean) call(IS_DEFINED, scalaOption) ? Optional.of(call(GET, scalaOption)) : Optional.empty();
    }

    private static Object call(Method method, Object target, Object... arguments) {
        try {
            return method.invoke(target, arguments);
        } catch (ReflectiveOperationException e) {
            throw new LinkageError("cannot call " + method, e);
        }
    }

    private static Class<?> type(String name) {
        try {
            return Class.forName(name);
        } catch (ClassNotFoundException e) {
            throw new LinkageError("cannot find " + name, e);
        }
    }

    private static Method method(Class<?> type, String name, Class<?>... parameters) {
        try {
            Method method = type.getMethod(name, parameters);
            method.setAccessible(true); // This saves the access check of each call.
            return method;
        } catch (NoSuchMethodException e) {
            throw new LinkageError("cannot find " + type.getName() + "." + name, e);
        }
    }
}
