// SPDX-License-Identifier: Apache-2.0
package kafka;

import kafka.server.ReplicaManager;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;

/** A stub of the broker's main class that overwrites the agent's jar in place. */
public final class Kafka {
    private Kafka() {}

    public static void main(String[] arguments) throws IOException {
        String replacement = System.getProperty("replacement");
        if (replacement != null) {
            Files.write(Path.of(System.getProperty("jar")), Files.readAllBytes(Path.of(replacement)));
        }
        System.out.println(new ReplicaManager(null).serve());
    }
}
