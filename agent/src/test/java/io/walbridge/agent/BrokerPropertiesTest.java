// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.walbridge.agent.broker.BrokerProperties;
import io.walbridge.agent.hook.StockKafka;
import org.apache.kafka.common.config.AbstractConfig;
import org.junit.jupiter.api.Test;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.TreeSet;
import java.util.regex.Pattern;
import java.util.stream.Stream;

class BrokerPropertiesTest {
    private static final Map<String, String> REQUIRED = Map.of("process.roles", "broker", "node.id", "1",
            "controller.listener.names", "CONTROLLER", "controller.quorum.voters", "0@localhost:9093");

    /** Returns a real KafkaConfig, after Kafka has applied a dynamic configuration to it. */
    private static AbstractConfig kafkaConfig(Map<String, String> file, Map<String, String> dynamic) throws ReflectiveOperationException {
        Class<?> type = Class.forName("kafka.server.KafkaConfig", true, StockKafka.loaderForRequests());
        Map<String, String> properties = new HashMap<>(REQUIRED);
        properties.putAll(file);
        Object config = type.getConstructor(Map.class, boolean.class).newInstance(properties, false);
        properties.putAll(dynamic);
        Object merged = type.getConstructor(Map.class, boolean.class).newInstance(properties, false);
        type.getMethod("updateCurrentConfig", type).invoke(config, merged);
        return (AbstractConfig) config;
    }

    @Test
    void everyDynamicPropertyHasAReason() {
        BrokerProperties.DYNAMIC.forEach((name, reason) -> {
            assertTrue(reason.split(" ").length >= 4, name + " needs a reason why it must change at run time");
            assertFalse(name.matches(".*(class|path|command|user|target|socket|prefix|rwsm).*"), name + " must be static");
        });
    }

    @Test
    void onlyTheDynamicPropertiesComeFromTheDynamicConfiguration() throws ReflectiveOperationException {
        Map<String, String> file = Map.of("walbridge.daemon.user", "static", "walbridge.relay.topics", "static");
        Map<String, String> dynamic = new HashMap<>();
        Stream.of("walbridge.daemon.command", "walbridge.daemon.user", "remote.log.wal.storage.manager.class.path",
                "rwsm.config.target", "other.prefix.path").forEach(name -> dynamic.put(name, "dynamic"));
        BrokerProperties.DYNAMIC.keySet().forEach(name -> dynamic.put(name, "dynamic"));
        AbstractConfig config = kafkaConfig(file, dynamic);
        assertEquals("dynamic", config.originals().get("walbridge.daemon.command"));

        Map<String, Object> expected = new HashMap<>(REQUIRED);
        expected.put("walbridge.daemon.user", "static");
        BrokerProperties.DYNAMIC.keySet().forEach(name -> expected.put(name, "dynamic"));
        Map<String, Object> actual = BrokerProperties.of(config);
        actual.remove("broker.id"); // Kafka adds this synonym.
        assertEquals(expected, actual);
        assertEquals(List.of("remote.log.wal.storage.manager.class.path", "rwsm.config.target", "walbridge.daemon.command",
                "walbridge.daemon.user"), BrokerProperties.ignored(config));
    }

    /** Kafka offers its merged configuration in two ways: the originals of a KafkaConfig, and the argument of a Reconfigurable. */
    @Test
    void noOtherClassReadsTheMergedConfiguration() throws IOException {
        Pattern access = Pattern.compile("\\.originals\\w*\\(|::originals|valuesWithPrefix|\\bReconfigurable\\b");
        Set<String> readers = new TreeSet<>();
        try (Stream<Path> files = Files.walk(Path.of("src/main/java"))) {
            for (Path file : files.filter(Files::isRegularFile).toList()) {
                if (access.matcher(Files.readString(file)).find()) {
                    readers.add(file.getFileName().toString());
                }
            }
        }
        assertEquals(Set.of("BrokerHooks.java", "BrokerProperties.java", "DynamicConfig.java"), readers,
                "read broker properties only through BrokerProperties");
    }
}
