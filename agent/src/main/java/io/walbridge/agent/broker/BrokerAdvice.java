// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.broker;

import static io.walbridge.agent.hook.KafkaClass.named;
import static io.walbridge.agent.hook.KafkaNames.APPEND_TO_LEADER;
import static io.walbridge.agent.hook.KafkaNames.APPLY_DELTA;
import static io.walbridge.agent.hook.KafkaNames.KAFKA_APIS;
import static io.walbridge.agent.hook.KafkaNames.REPLICA_MANAGER;

import io.walbridge.agent.hook.HookModule;
import io.walbridge.agent.hook.WovenMethod;
import net.bytebuddy.asm.Advice;

import java.util.List;

/** The advice that several features share. It only observes the broker. */
public final class BrokerAdvice {
    private static final String EVENTS = "io.walbridge.agent.broker.BrokerEvents";

    /** Starts and stops the agent with the broker. Every feature needs this module. */
    public static final HookModule MODULE = new HookModule("all features", EVENTS, List.of(
            new WovenMethod(REPLICA_MANAGER.member("<init>"), Created.class),
            new WovenMethod(REPLICA_MANAGER.member("shutdown"), ShuttingDown.class)));

    /** Follows the partitions that this broker leads. The features that upload records need this module. */
    public static final HookModule LEADER_MODULE = new HookModule("the relay and the backup", EVENTS, List.of(
            // Leadership may have changed.
            new WovenMethod(APPLY_DELTA, DeltaApplied.class),
            // A leader has appended records.
            new WovenMethod(APPEND_TO_LEADER, Appended.class),
            // The broker is about to give up its leaderships.
            new WovenMethod(named("kafka.server.BrokerServer").member("shutdown"), ShutdownRequested.class)));

    /** Belongs in the module of every feature that uses {@link AuthorizedRequests}. */
    public static final WovenMethod APIS_CREATED = new WovenMethod(KAFKA_APIS.member("<init>"), ApisCreated.class);

    private BrokerAdvice() {}

    /** Passes the KafkaApis, which has the broker's authorizer, to the agent after its constructor. */
    static final class ApisCreated {
        @Advice.OnMethodExit(suppress = Throwable.class)
        static void exit(@Advice.This Object apis) {
            AuthorizedRequests.apisCreated(apis);
        }
    }

    /** Starts the agent after the constructor of ReplicaManager, before the broker has any partition. */
    static final class Created {
        @Advice.OnMethodExit(suppress = Throwable.class)
        static void exit(@Advice.This Object replicaManager, @Advice.AllArguments Object[] arguments) {
            BrokerEvents.created(replicaManager, arguments);
        }
    }

    /** Runs before BrokerServer.shutdown, while the broker still leads its partitions. */
    static final class ShutdownRequested {
        @Advice.OnMethodEnter(suppress = Throwable.class)
        static void enter() {
            BrokerEvents.shutdownRequested();
        }
    }

    /** Stops the agent before ReplicaManager.shutdown, while the logs are still open. */
    static final class ShuttingDown {
        @Advice.OnMethodEnter(suppress = Throwable.class)
        static void enter() {
            BrokerEvents.shuttingDown();
        }
    }

    /** Runs after ReplicaManager.applyDelta. It also runs after an exception, because some leaders may have changed. */
    static final class DeltaApplied {
        @Advice.OnMethodExit(suppress = Throwable.class, onThrowable = Throwable.class)
        static void exit() {
            BrokerEvents.deltaApplied();
        }
    }

    /** Runs after Partition.appendRecordsToLeader has succeeded. */
    static final class Appended {
        @Advice.OnMethodExit(suppress = Throwable.class)
        static void exit(@Advice.This Object partition) {
            BrokerEvents.appended(partition);
        }
    }
}
