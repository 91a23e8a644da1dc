// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent;

import java.io.FileInputStream;
import java.io.IOException;
import java.io.InputStream;
import java.io.StringReader;
import java.lang.instrument.Instrumentation;
import java.util.Properties;
import java.util.concurrent.atomic.AtomicBoolean;

/**
 * The entry point of {@code -javaagent:walbridge-agent.jar}. It is inactive outside brokers, because KAFKA_OPTS also
 * applies to Kafka's tools. It loads no Kafka class, so its order relative to other agents does not matter.
 */
public final class Agent {
    private static final String COMMAND = "sun.java.command";
    private static final AtomicBoolean INSTALLED = new AtomicBoolean();

    private Agent() {}

    /** Called by the JVM, before the broker's main. */
    public static void premain(String arguments, Instrumentation jvm) {
        if (isBroker(System.getProperty(COMMAND, "")) && INSTALLED.compareAndSet(false, true)) {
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
        haltIfDurableAcks();
    }

    /** Halts a broker that would otherwise serve without the durable acks that its configuration enables. */
    static void haltIfDurableAcks() {
        if (hasDurableAcks(System.getProperty(COMMAND, ""))) {
            System.err.println("Durable acks are not supported; halting the broker. Use a Kafka version that supports "
                    + "them, or set walbridge.durable.acks.enable=false. Cause: Walbridge is disabled");
            Runtime.getRuntime().halt(1);
        }
    }

    /**
     * Like BrokerEvents.hasDurableAcks, for when that hook does not run. False if the file is unreadable.
     *
     * @param command {@code kafka.Kafka server.properties [--override property=value]...}
     */
    static boolean hasDurableAcks(String command) {
        String[] parts = command.substring(command.indexOf(' ') + 1).split(" --override[ =]");
        Properties properties = new Properties();
        try (InputStream file = new FileInputStream(parts[0])) {
            properties.load(file);
            for (int i = 1; i < parts.length; i++) {
                properties.load(new StringReader(parts[i]));
            }
        } catch (IOException | IllegalArgumentException e) {
            return false;
        }
        if (properties.getProperty("process.roles", "").trim().equals("controller")) {
            return false; // A controller that shares the brokers' configuration acknowledges no records.
        }
        for (String key : properties.stringPropertyNames()) {
            if (key.endsWith("durable.acks.enable") && !properties.getProperty(key).trim().equalsIgnoreCase("false")) {
                return true;
            }
        }
        return false;
    }

    /** @param command the main class and its arguments */
    static boolean isBroker(String command) {
        return command.equals("kafka.Kafka") || command.startsWith("kafka.Kafka ");
    }
}
