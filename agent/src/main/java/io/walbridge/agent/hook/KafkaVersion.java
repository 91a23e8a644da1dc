// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.hook;

import java.io.IOException;
import java.io.InputStream;
import java.util.List;
import java.util.Map;
import java.util.Properties;

/**
 * The running Kafka's version, and whether the agent was tested with it. Matching signatures do not show that a hook
 * still means the same: a new version could, for example, raise the high watermark on another path.
 *
 * <p>The agent's premain method calls this class, so it must not load a class of Kafka.
 */
public final class KafkaVersion {
    /** The broker property that enables all features on an untested version. It is read only at startup. */
    public static final String ALLOW_UNTESTED = "walbridge.untested.kafka.enable";

    /** The minor versions of Apache Kafka in integration/harness/kafka, oldest first. */
    public static final List<String> TESTED = List.of("3.9", "4.0", "4.1", "4.2", "4.3", "4.4");

    private static final String RESOURCE = "/kafka/kafka-version.properties";
    private static final String UNKNOWN = "of unknown version";

    /**
     * The versions of Confluent Community, which is Apache Kafka under another number. Confluent Server ends in "-ce" instead,
     * and has its own code in the broker.
     */
    private static final String CONFLUENT_COMMUNITY_VERSION = "\\d{1,2}\\.\\d+\\..*-ccs";
    /**
     * Since Confluent Platform 7.0, its major version is that of Apache Kafka plus 4, and its minor version is the same: 7.9
     * contains Kafka 3.9, and 8.1 contains Kafka 4.1. See "Supported Versions and Interoperability" in Confluent's manual.
     */
    private static final int CONFLUENT_MAJOR_OFFSET = 4;

    private KafkaVersion() {}

    /** Whether a version such as 4.1.2 or 8.1.0-ccs belongs to a tested minor version of Apache Kafka. */
    public static boolean isTested(String version) {
        return TESTED.contains(apacheMinorVersion(version));
    }

    /** Returns "4.1" for both 4.1.2 and 8.1.0-ccs, and "" for a text that is not a version. */
    private static String apacheMinorVersion(String version) {
        String[] numbers = version.split("\\.");
        if (numbers.length < 3) {
            return "";
        }
        String major = numbers[0];
        String minor = numbers[1];
        if (version.matches(CONFLUENT_COMMUNITY_VERSION)) {
            major = Integer.toString(Integer.parseInt(major) - CONFLUENT_MAJOR_OFFSET);
        }
        return major + "." + minor;
    }

    /** Whether the broker's properties set {@link #ALLOW_UNTESTED}. An invalid value counts as false. */
    public static boolean allowsUntested(Map<String, ?> properties) {
        String value = String.valueOf(properties.get(ALLOW_UNTESTED));
        return Boolean.parseBoolean(value.trim());
    }

    /**
     * Returns the version of the Kafka on the class path, or a text that completes "Kafka …" if it is unknown. It reads a
     * resource of Kafka's jar, because Kafka's own AppInfoParser moved in 4.4.
     */
    public static String get() {
        try (InputStream resource = KafkaVersion.class.getResourceAsStream(RESOURCE)) {
            if (resource == null) {
                return UNKNOWN;
            }
            Properties properties = new Properties();
            properties.load(resource);
            return properties.getProperty("version", UNKNOWN);
        } catch (IOException e) {
            return UNKNOWN;
        }
    }
}
