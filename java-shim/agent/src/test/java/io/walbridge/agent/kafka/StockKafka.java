// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.kafka;

import static org.junit.jupiter.api.Assertions.assertDoesNotThrow;
import static org.junit.jupiter.api.Assertions.assertFalse;

import java.io.IOException;
import java.io.UncheckedIOException;
import java.net.URL;
import java.net.URLClassLoader;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.stream.Stream;

/** A Kafka distribution installed by integration/harness/kafka. */
public record StockKafka(String version, Path libs) {
    private static final Path CACHE = Path.of("..", "..", ".cache", "kafka");

    /** Returns the installed versions, newest first. Fails if there are none. */
    public static List<StockKafka> cached() {
        try (Stream<Path> versions = Files.list(CACHE)) {
            List<StockKafka> cached = versions.filter(version -> Files.isDirectory(version.resolve("libs")))
                    .map(version -> new StockKafka(version.getFileName().toString(), version.resolve("libs")))
                    .sorted((a, b) -> b.version().compareTo(a.version())).toList();
            assertFalse(cached.isEmpty(), "Kafka is not installed; run integration/harness/kafka/install");
            return cached;
        } catch (IOException e) {
            throw new UncheckedIOException("Kafka is not installed; run integration/harness/kafka/install", e);
        }
    }

    /** Returns an isolated loader that shares only the classes passed between the agent and the broker. */
    public URLClassLoader loader() {
        URL[] jars = Stream.of(libs.toFile().listFiles((directory, name) -> name.endsWith(".jar")))
                .map(jar -> assertDoesNotThrow(() -> jar.toURI().toURL())).toArray(URL[]::new);
        return new URLClassLoader(jars, new Shared());
    }

    private static final class Shared extends ClassLoader {
        private static final List<String> NAMES =
                List.of("org.apache.kafka.common.TopicPartition", "org.apache.kafka.common.Uuid",
                        "org.apache.kafka.common.config.AbstractConfig", "org.apache.kafka.common.Reconfigurable",
                        "org.apache.kafka.common.metrics.Metrics",
                AckEvents.class.getName());

        private Shared() {
            super(ClassLoader.getPlatformClassLoader());
        }

        @Override
        protected Class<?> findClass(String name) throws ClassNotFoundException {
            if (NAMES.contains(name)) {
                return Class.forName(name, false, StockKafka.class.getClassLoader());
            }
            throw new ClassNotFoundException(name);
        }
    }
}
