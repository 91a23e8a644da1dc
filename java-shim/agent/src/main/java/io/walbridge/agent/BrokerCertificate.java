// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.HashMap;
import java.util.Locale;
import java.util.Map;
import java.util.Objects;

/**
 * Exports the inter-broker listener's certificate for mTLS between daemons. Only inline PEM in the broker's
 * configuration is supported, as Strimzi uses.
 */
final class BrokerCertificate {
    private static final Map<String, String> KEYS = Map.of(
            "WALBRIDGE_TLS_CERTIFICATE", "ssl.keystore.certificate.chain",
            "WALBRIDGE_TLS_KEY", "ssl.keystore.key",
            "WALBRIDGE_TLS_CA", "ssl.truststore.certificates");

    private BrokerCertificate() {}

    /** Writes PEM files to a private directory and returns the daemon's environment variables; empty without PEM. */
    static Map<String, String> write(Map<String, ?> broker) throws IOException {
        String listener = Objects.requireNonNullElse(broker.get("inter.broker.listener.name"), "").toString();
        String prefix = "listener.name." + listener.toLowerCase(Locale.ROOT) + ".";
        Map<String, String> texts = new HashMap<>();
        for (var key : KEYS.entrySet()) {
            Object text = broker.get(prefix + key.getValue()) == null
                    ? broker.get(key.getValue()) : broker.get(prefix + key.getValue());
            if (text == null) {
                return Map.of();
            }
            texts.put(key.getKey(), text.toString());
        }
        Path directory = Files.createTempDirectory("walbridge");
        directory.toFile().deleteOnExit();
        for (var text : texts.entrySet()) {
            Path file = Files.writeString(directory.resolve(text.getKey()), text.getValue());
            file.toFile().deleteOnExit();
            text.setValue(file.toString());
        }
        return texts;
    }
}
