// SPDX-License-Identifier: Apache-2.0

/** A Java agent that makes the next one take the JVM for a broker with the given properties file. */
public class AsBroker {
    public static void premain(String properties) {
        System.setProperty("sun.java.command", "kafka.Kafka " + properties);
    }
}
