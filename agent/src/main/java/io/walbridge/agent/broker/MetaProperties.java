// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.broker;

import org.apache.kafka.common.Uuid;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Properties;

/**
 * Reads the broker's identity from its configuration, and from the file meta.properties that Kafka keeps in each log directory. It
 * needs no hook. A "broker" argument has the broker's properties.
 */
public final class MetaProperties {
    /** Kafka's default for log.dir. */
    private static final String DEFAULT_LOG_DIR = "/tmp/kafka-logs";

    private static final Logger LOG = LoggerFactory.getLogger(MetaProperties.class);

    private MetaProperties() {}

    /** Returns node.id, or else its older name broker.id. */
    public static int brokerId(Map<String, ?> broker) {
        Object id = Objects.requireNonNullElse(broker.get("node.id"), broker.get("broker.id"));
        return Integer.parseInt(id.toString().trim());
    }

    /** Returns the cluster id from the first readable log directory. */
    public static String clusterId(Map<String, ?> broker) throws IOException {
        List<Path> directories = new ArrayList<>(logDirs(broker));
        directories.add(metadataLogDir(broker));
        IOException failure = null;
        for (Path directory : directories) {
            try {
                String id = read(directory).getProperty("cluster.id");
                if (id != null) {
                    return id;
                }
            } catch (IOException e) {
                failure = e;
            }
        }
        throw new IOException("No meta.properties in " + directories + " has a cluster.id", failure);
    }

    /** Returns the log directories by their ids, without those that cannot be read. */
    public static Map<Uuid, Path> logDirectories(Map<String, ?> broker) {
        Map<Uuid, Path> directories = new LinkedHashMap<>();
        for (Path directory : logDirs(broker)) {
            try {
                String id = read(directory).getProperty("directory.id");
                if (id != null) {
                    directories.put(Uuid.fromString(id), directory);
                }
            } catch (IOException e) {
                LOG.warn("Cannot read meta.properties in {}; no upload checkpoint will be written there: {}", directory,
                        e.toString());
            }
        }
        return directories;
    }

    private static Properties read(Path directory) throws IOException {
        Properties properties = new Properties();
        try (var reader = Files.newBufferedReader(directory.resolve("meta.properties"))) {
            properties.load(reader);
        }
        return properties;
    }

    /** Returns the directories in log.dirs, or else in log.dir, as Kafka does. */
    public static List<Path> logDirs(Map<String, ?> broker) {
        Object list = broker.get("log.dirs");
        if (list == null) {
            list = Objects.requireNonNullElse(broker.get("log.dir"), DEFAULT_LOG_DIR);
        }
        return Arrays.stream(list.toString().split(",")).map(String::trim).map(Path::of).toList();
    }

    /** Returns the directory with the cluster's metadata log. */
    public static Path metadataLogDir(Map<String, ?> broker) {
        Object configured = broker.get("metadata.log.dir");
        return configured == null ? logDirs(broker).get(0) : Path.of(configured.toString().trim());
    }
}
