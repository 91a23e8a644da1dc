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
 *
 * <p>Once the jar has been overwritten in place, no further class can be loaded from it. The code that reports such a failure
 * must therefore be in this class.
 *
 * <p>A "command" is the broker's command line: {@code kafka.Kafka server.properties [--override property=value]...}.
 */
public final class Agent {
    /** The system property in which the JVM has the main class and its arguments. */
    private static final String COMMAND_PROPERTY = "sun.java.command";
    /** Guards against a -javaagent option that is given twice. */
    private static final AtomicBoolean IS_INSTALLED = new AtomicBoolean();

    private Agent() {}

    /** Called by the JVM, before the broker's main method. */
    public static void premain(String arguments, Instrumentation jvm) {
        String command = System.getProperty(COMMAND_PROPERTY, "");
        if (!isBroker(command) || !IS_INSTALLED.compareAndSet(false, true)) {
            return;
        }
        try {
            AgentLifecycle.install(jvm, command);
        } catch (Throwable e) {
            // An exception from premain would terminate the JVM.
            reportDisabled(e);
        }
    }

    /** Whether the command starts a Kafka node, which may be a broker, a controller or both. */
    static boolean isBroker(String command) {
        return command.equals("kafka.Kafka") || command.startsWith("kafka.Kafka ");
    }

    /** Reports that the whole agent has failed. It writes to stderr, because loading the logger may fail too. */
    static void reportDisabled(Throwable reason) {
        String hint = reason instanceof LinkageError ? "; the jar may have been overwritten in place" : "";
        System.err.println("Walbridge is disabled: the agent failed with " + reason.getClass().getName() + hint);
    }

    /** Whether the node has no broker role. An unknown value counts as false. */
    static boolean isOnlyController(String command) {
        Properties properties = readProperties(command, new Properties());
        return properties.getProperty("process.roles", "").trim().equals("controller");
    }

    /**
     * Whether a boolean property may be true, before Kafka has parsed its configuration. An unknown value counts as true. A
     * value is unknown if it refers to a config provider, or if the properties file cannot be read.
     */
    static boolean mayBeEnabled(String command, String key) {
        String value = readProperties(command, unknown(key)).getProperty(key, "false");
        return !value.trim().equalsIgnoreCase("false");
    }

    /** Returns properties in which a key has a value that is neither empty nor false. */
    private static Properties unknown(String key) {
        Properties properties = new Properties();
        properties.setProperty(key, "unknown");
        return properties;
    }

    /**
     * Returns the properties of the command's file, with its overrides applied.
     *
     * @param ifUnreadable stands in for the file's content if the file cannot be read
     */
    private static Properties readProperties(String command, Properties ifUnreadable) {
        String arguments = command.substring(command.indexOf(' ') + 1);
        String[] fileAndOverrides = arguments.split(" --override[ =]");
        Properties properties = new Properties();
        if (!tryLoad(new File(fileAndOverrides[0]), properties)) {
            properties.putAll(ifUnreadable);
        }
        for (int i = 1; i < fileAndOverrides.length; i++) {
            String[] keyAndValue = fileAndOverrides[i].split("=", 2);
            String value = keyAndValue.length > 1 ? keyAndValue[1] : "";
            properties.setProperty(keyAndValue[0], value);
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
}
