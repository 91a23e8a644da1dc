// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.broker;

import static io.walbridge.agent.hook.KafkaNames.COMPLETE_DELAYED_REQUESTS;
import static io.walbridge.agent.hook.KafkaNames.UNIFIED_LOG;

import io.walbridge.agent.hook.HookMismatchException;
import org.apache.kafka.common.config.AbstractConfig;

import java.lang.invoke.MethodHandle;

/**
 * Adds the members of Kafka that describe a partition: its leadership, its followers and its log. Every
 * feature except the traffic accounting uses them.
 */
public class PartitionHooks extends BrokerHooks {
    // Scala's Iterator and Option, in which Kafka returns its results.
    protected final Class<?> iterator = type("scala.collection.Iterator");
    protected final Class<?> iterable = type("scala.collection.Iterable");
    protected final Class<?> option = type("scala.Option");
    public final MethodHandle hasNext = method(iterator, "hasNext", boolean.class);
    public final MethodHandle next = method(iterator, "next", Object.class);
    public final MethodHandle isDefined = method(option, "isDefined", boolean.class);
    public final MethodHandle get = method(option, "get", Object.class);

    // A partition and its followers.
    public final MethodHandle isLeader = method(partition, "isLeader", boolean.class);
    public final MethodHandle getLeaderEpoch = method(partition, "getLeaderEpoch", int.class);
    public final MethodHandle remoteReplicas = method(partition, "remoteReplicas", iterable);
    public final MethodHandle completeDelayedRequests = method(COMPLETE_DELAYED_REQUESTS, void.class);

    // The configuration and the offsets of a log.
    protected final Class<?> unifiedLog = type(UNIFIED_LOG);
    public final MethodHandle logConfig = method(unifiedLog, "config", AbstractConfig.class);
    public final MethodHandle logStartOffset = method(unifiedLog, "logStartOffset", long.class);
    public final MethodHandle logEndOffset = method(unifiedLog, "logEndOffset", long.class);
    public final MethodHandle highWatermark = method(unifiedLog, "highWatermark", long.class);

    /** @throws HookMismatchException naming the first hook that is not as expected */
    public PartitionHooks(ClassLoader loader) throws HookMismatchException {
        super(loader);
    }
}
