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
 */
public final class KafkaVersion {
    /** The broker property that enables all features on an untested version. Read only at startup. */
    public static final String ALLOW_UNTESTED = "walbridge.untested.kafka.enable";

    /** The minor versions in integration/harness/kafka, oldest first. */
    public static final List<String> TESTED = List.of("3.9", "4.0", "4.1", "4.2", "4.3", "4.4");

    private static final String RESOURCE = "/kafka/kafka-version.properties";

    private KafkaVersion() {}

    /** Whether a version such as 4.1.2 belongs to a tested minor version. Uses no lambda, because premain calls it. */
    public static boolean isTested(String version) {
        String[] parts = version.split("\\.");
        return parts.length > 2 && TESTED.contains(parts[0] + "." + parts[1]);
    }

    /** Whether the broker's properties set {@link #ALLOW_UNTESTED}. An invalid value counts as false. */
    public static boolean allowsUntested(Map<String, ?> properties) {
        return Boolean.parseBoolean(String.valueOf(properties.get(ALLOW_UNTESTED)).trim());
    }

    /** Reads the version from Kafka's jar, because AppInfoParser moved in Kafka 4.4. */
    public static String get() {
        Properties properties = new Properties();
        try (InputStream in = KafkaVersion.class.getResourceAsStream(RESOURCE)) {
            if (in != null) {
                properties.load(in);
            }
        } catch (IOException e) {
            // An unknown version is untested.
        }
        return properties.getProperty("version", "of unknown version");
    }
}
