// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent;

import java.io.File;
import java.io.FileInputStream;
import java.io.IOException;
import java.io.InputStream;
import java.lang.instrument.Instrumentation;
import java.util.Properties;
import java.util.concurrent.atomic.AtomicBoolean;

/**
 * The entry point of {@code -javaagent:walbridge-agent.jar}. It is inactive outside brokers, because KAFKA_OPTS also
 * applies to Kafka's tools. It loads no Kafka class, so its order relative to other agents does not matter.
 */
public final class Agent {
    private static final String COMMAND = "sun.java.command";
    private static final String DURABLE_ACKS = "walbridge.durable.acks.enable";
    private static final AtomicBoolean INSTALLED = new AtomicBoolean();

    private Agent() {}

    /** Called by the JVM, before the broker's main. */
    public static void premain(String arguments, Instrumentation jvm) {
        if (isBroker(System.getProperty(COMMAND, "")) && INSTALLED.compareAndSet(false, true)) {
            try {
                AgentLifecycle.install(jvm, System.getProperty(COMMAND));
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

    /** Halts a broker that might otherwise serve without the durable acks that its configuration enables. */
    static void haltIfDurableAcks() {
        if (mayHaveDurableAcks(System.getProperty(COMMAND, ""))) {
            System.err.println("Durable acks are not supported; halting the broker. Fix the previous error. If the "
                    + "broker does not use durable acks, start it with --override " + DURABLE_ACKS + "=false. "
                    + "Cause: Walbridge is disabled, and cannot verify that durable acks are off");
            Runtime.getRuntime().halt(1);
        }
    }

    /** Like Feature.hasDurableAcks, for when that hook does not run. */
    static boolean mayHaveDurableAcks(String command) {
        // A controller that shares the brokers' configuration acknowledges no records.
        return !isOnlyController(command) && mayBeEnabled(command, DURABLE_ACKS, "durable.acks.enable");
    }

    /** Whether the node has no broker role. An unknown value counts as false. */
    static boolean isOnlyController(String command) {
        return readProperties(command, new Properties()).getProperty("process.roles", "").trim().equals("controller");
    }

    /**
     * Whether a boolean property may be true, before Kafka has parsed its configuration. An unknown value counts as
     * true: that of a config provider, or of a file that cannot be read again.
     *
     * @param command {@code kafka.Kafka server.properties [--override property=value]...}
     * @param suffix the end of key; all properties with it count
     */
    static boolean mayBeEnabled(String command, String key, String suffix) {
        Properties ifUnreadable = new Properties();
        ifUnreadable.setProperty(key, "unknown");
        Properties properties = readProperties(command, ifUnreadable);
        for (String name : properties.stringPropertyNames()) {
            if (name.endsWith(suffix) && !properties.getProperty(name).trim().equalsIgnoreCase("false")) {
                return true;
            }
        }
        return false;
    }

    private static Properties readProperties(String command, Properties ifUnreadable) {
        String[] parts = command.substring(command.indexOf(' ') + 1).split(" --override[ =]");
        Properties properties = new Properties();
        if (!tryLoad(new File(parts[0]), properties)) {
            properties.putAll(ifUnreadable);
        }
        for (int i = 1; i < parts.length; i++) {
            String[] override = parts[i].split("=", 2);
            properties.setProperty(override[0], override.length > 1 ? override[1] : "");
        }
        return properties;
    }

    /** Reads only a regular file. Reading a pipe would block, or consume the configuration before Kafka reads it. */
    private static boolean tryLoad(File file, Properties properties) {
        if (!file.isFile()) {
            return false;
        }
        try (InputStream content = new FileInputStream(file)) {
            properties.load(content);
            return true;
        } catch (IOException | IllegalArgumentException e) {
            return false;
        }
    }

    /** @param command the main class and its arguments */
    static boolean isBroker(String command) {
        return command.equals("kafka.Kafka") || command.startsWith("kafka.Kafka ");
    }
}
