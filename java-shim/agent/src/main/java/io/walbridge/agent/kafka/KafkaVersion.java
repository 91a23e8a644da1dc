// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.kafka;

import java.io.IOException;
import java.io.InputStream;
import java.util.Properties;

/** Reads Kafka's version from its jar, because AppInfoParser moved in Kafka 4.4. */
public final class KafkaVersion {
    private static final String RESOURCE = "/kafka/kafka-version.properties";

    private KafkaVersion() {}

    public static String get() {
        Properties properties = new Properties();
        try (InputStream in = KafkaVersion.class.getResourceAsStream(RESOURCE)) {
            if (in != null) {
                properties.load(in);
            }
        } catch (IOException e) {
            // The version is only informational.
        }
        return properties.getProperty("version", "of unknown version");
    }
}
