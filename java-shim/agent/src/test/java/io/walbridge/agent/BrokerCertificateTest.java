// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent;

import static org.junit.jupiter.api.Assertions.assertEquals;

import org.junit.jupiter.api.Test;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.attribute.PosixFilePermissions;
import java.util.Map;

class BrokerCertificateTest {
    @Test
    void exportsTheInterBrokerCertificate() throws IOException {
        Map<String, String> environment = BrokerCertificate.write(Map.of(
                "inter.broker.listener.name", "REPLICATION-9091",
                "ssl.keystore.key", "for clients",
                "listener.name.replication-9091.ssl.keystore.key", "for brokers",
                "listener.name.replication-9091.ssl.keystore.certificate.chain", "chain",
                "ssl.truststore.certificates", "trusted"));
        assertEquals("for brokers", read(environment, "WALBRIDGE_TLS_KEY"));
        assertEquals("chain", read(environment, "WALBRIDGE_TLS_CERTIFICATE"));
        assertEquals("trusted", read(environment, "WALBRIDGE_TLS_CA"));
        Path directory = Path.of(environment.get("WALBRIDGE_TLS_KEY")).getParent();
        assertEquals("rwx------", PosixFilePermissions.toString(Files.getPosixFilePermissions(directory)));
    }

    @Test
    void skipsTheExportWithoutAKeyStore() throws IOException {
        assertEquals(Map.of(), BrokerCertificate.write(Map.of("ssl.truststore.certificates", "trusted")));
    }

    private static String read(Map<String, String> environment, String variable) throws IOException {
        return Files.readString(Path.of(environment.get(variable)));
    }
}
