// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent;

import java.lang.instrument.Instrumentation;
import java.util.concurrent.atomic.AtomicBoolean;

/**
 * The entry point of {@code -javaagent:walbridge-agent.jar}. It is inactive outside brokers, because KAFKA_OPTS also
 * applies to Kafka's tools. It loads no Kafka class, so its order relative to other agents does not matter.
 */
public final class Agent {
    private static final AtomicBoolean INSTALLED = new AtomicBoolean();

    private Agent() {}

    /** Called by the JVM, before the broker's main. */
    public static void premain(String arguments, Instrumentation jvm) {
        if (isBroker(System.getProperty("sun.java.command", "")) && INSTALLED.compareAndSet(false, true)) {
            try {
                AgentLifecycle.install(jvm);
            } catch (Throwable e) {
                // An exception from premain would terminate the JVM.
                reportDisabled(e);
            }
        }
    }

    /**
     * Reports a failure on stderr. It uses no logger and only classes that are already loaded, because class loading
     * fails once the jar has been overwritten in place.
     */
    static void reportDisabled(Throwable reason) {
        System.err.println("Walbridge is disabled: the agent failed with " + reason.getClass().getName()
                + (reason instanceof LinkageError ? "; the jar may have been overwritten in place" : ""));
    }

    /** @param command the main class and its arguments */
    static boolean isBroker(String command) {
        return command.equals("kafka.Kafka") || command.startsWith("kafka.Kafka ");
    }
}
