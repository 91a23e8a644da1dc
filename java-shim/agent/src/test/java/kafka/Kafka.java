// SPDX-License-Identifier: Apache-2.0
package kafka;

import kafka.server.ReplicaManager;
import org.apache.kafka.common.config.AbstractConfig;
import org.apache.kafka.common.config.ConfigDef;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Map;

/** A stub of the broker's main class that overwrites the agent's jar in place. */
public final class Kafka {
    private Kafka() {}

    /** @param arguments optionally, the jar and the file to overwrite it with */
    public static void main(String[] arguments) throws IOException {
        if (arguments.length > 1) {
            Files.write(Path.of(arguments[0]), Files.readAllBytes(Path.of(arguments[1])));
        }
        String acks = System.getProperty("acks"); // Requires kafka-clients on the class path.
        Object config = acks == null ? null
                : (Object) new AbstractConfig(new ConfigDef(), Map.of("walbridge.durable.acks.enable", acks), false);
        System.out.println(new ReplicaManager(config).serve());
    }
}
