// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.check;

import java.io.IOException;
import java.nio.file.DirectoryStream;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.Collections;
import java.util.List;
import java.util.jar.JarFile;
import java.util.regex.Pattern;

/** Finds the jars with which a Kafka installation runs its broker. */
final class KafkaInstallation {
    private static final String BROKER_CLASS = "kafka/Kafka.class";
    private static final String CLIENTS_CLASS = "org/apache/kafka/common/TopicPartition.class";
    private static final String AGENT_CLASS = "io/walbridge/agent/Agent.class";
    /** The jars of a build that Kafka's bin/kafka-run-class.sh leaves out, and those that hold only sources. */
    private static final Pattern UNUSED_JAR = Pattern.compile(".*-(test|test-fixtures|sources|src|scaladoc|javadoc)\\.jar");

    private KafkaInstallation() {}

    /**
     * Returns the jars of the first layout that contains a broker. A <em>layout</em> is the set of directories in which one kind of
     * installation keeps its jars: Apache's archive, Confluent's packages, a source tree, or a plain directory.
     *
     * @throws UsageException if the directory has no broker, or several
     */
    static List<Path> findJars(Path home) throws IOException, UsageException {
        if (!Files.isDirectory(home)) {
            throw new UsageException(home + " is not a directory; KAFKA_HOME is the directory that contains Kafka's bin/");
        }
        for (List<Path> directories : layouts(home)) {
            List<Path> jars = listJars(directories);
            List<Path> brokerJars = filterByEntry(jars, BROKER_CLASS);
            if (brokerJars.size() > 1) {
                throw new UsageException(home + " has several versions of the broker; remove all but one of " + brokerJars);
            }
            if (brokerJars.size() == 1) {
                if (filterByEntry(jars, CLIENTS_CLASS).isEmpty()) {
                    throw new UsageException(home + " has the broker's jar but no kafka-clients jar, so the installation is incomplete");
                }
                // An installed agent may be of another version than the one that is being checked.
                jars.removeAll(filterByEntry(jars, AGENT_CLASS));
                return jars;
            }
        }
        throw new UsageException(home + " contains no Kafka broker. Expected kafka_2.13-*.jar in libs/ (Apache Kafka), in "
                + "share/java/kafka/ (Confluent), in core/build/libs/ (a source tree after ./gradlew jar), or in the directory itself");
    }

    /** Returns the directories with jars, for each known layout. They need not exist. */
    private static List<List<Path>> layouts(Path home) throws IOException {
        List<Path> apache = List.of(home.resolve("libs"));
        List<Path> confluent = List.of(home.resolve("share/java/kafka"));
        List<Path> sourceBuild = list(home.resolve("core/build"), "dependant-libs*");
        sourceBuild.add(home.resolve("clients/build/libs"));
        sourceBuild.add(home.resolve("core/build/libs"));
        return List.of(apache, confluent, sourceBuild, List.of(home));
    }

    private static List<Path> listJars(List<Path> directories) throws IOException {
        List<Path> jars = new ArrayList<>();
        for (Path directory : directories) {
            jars.addAll(list(directory, "*.jar"));
        }
        jars.removeIf(jar -> UNUSED_JAR.matcher(jar.getFileName().toString()).matches());
        // Confluent's packages link kafka.jar to the broker's jar. The JVM ignores a broken link.
        List<Path> distinct = new ArrayList<>();
        for (Path jar : jars) {
            if (Files.exists(jar) && !distinct.contains(jar.toRealPath())) {
                distinct.add(jar.toRealPath());
            }
        }
        return distinct;
    }

    /** Returns the matching entries of a directory in sorted order, or none if it does not exist. */
    private static List<Path> list(Path directory, String glob) throws IOException {
        List<Path> entries = new ArrayList<>();
        if (Files.isDirectory(directory)) {
            try (DirectoryStream<Path> stream = Files.newDirectoryStream(directory, glob)) {
                stream.forEach(entries::add);
            }
        }
        Collections.sort(entries);
        return entries;
    }

    /** Returns the jars that contain a file. */
    private static List<Path> filterByEntry(List<Path> jars, String entry) throws IOException {
        List<Path> matching = new ArrayList<>();
        for (Path jar : jars) {
            try (JarFile content = new JarFile(jar.toFile())) {
                if (content.getEntry(entry) != null) {
                    matching.add(jar);
                }
            } catch (IOException e) {
                throw new IOException(jar + " is not a readable jar: " + e.getMessage(), e);
            }
        }
        return matching;
    }
}
