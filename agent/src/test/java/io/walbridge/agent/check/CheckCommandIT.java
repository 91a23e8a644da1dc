// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.check;

import static java.nio.charset.StandardCharsets.ISO_8859_1;
import static java.nio.charset.StandardCharsets.UTF_8;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.walbridge.agent.hook.StockKafka;
import net.bytebuddy.jar.asm.ClassReader;
import net.bytebuddy.jar.asm.ClassWriter;
import net.bytebuddy.jar.asm.Opcodes;
import net.bytebuddy.jar.asm.commons.ClassRemapper;
import net.bytebuddy.jar.asm.commons.SimpleRemapper;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.io.TempDir;

import java.io.IOException;
import java.nio.file.DirectoryStream;
import java.nio.file.FileSystem;
import java.nio.file.FileSystems;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Collections;
import java.util.List;
import java.util.Map;
import java.util.regex.Pattern;
import java.util.stream.Stream;
import java.util.zip.Deflater;
import java.util.zip.ZipEntry;
import java.util.zip.ZipFile;
import java.util.zip.ZipOutputStream;

/** Runs {@code java -jar} with the shaded jar, on copies of the newest Kafka that imitate other builds. */
@Tag("full")
@Timeout(300)
class CheckCommandIT {
    private static final Path JAR = Path.of("target", "walbridge-agent.jar").toAbsolutePath();
    private static final StockKafka NEWEST = StockKafka.newest();
    private static final String BROKER_JAR = "kafka_2.13-*.jar";
    private static final String CLIENTS_JAR = "kafka-clients-*.jar";
    private static final String DELAYED_FETCH = "kafka/server/DelayedFetch";
    private static final String MOVED_DELAYED_FETCH = "org/apache/kafka/server/purgatory/DelayedFetch";

    @TempDir
    Path home;

    private record Result(int exitCode, String stdout, String stderr) {
        /** Returns the features with a status in the JSON output. */
        List<String> features(String status) {
            return Pattern.compile("\"name\": \"([^\"]+)\", \"status\": \"" + status + "\"").matcher(stdout).results()
                    .map(match -> match.group(1)).toList();
        }
    }

    @Test
    void acceptsAnApacheInstallation() throws Exception {
        Path libs = install("libs");
        Files.createSymbolicLink(libs.resolve("an-agent.jar"), JAR);
        Result result = java("check", home.toString());
        assertEquals(new Result(0, "Kafka " + NEWEST.version() + " (tested)\n\n" + """
                  traffic accounting   runs
                  replica selector     runs
                  relay                runs
                  produce pipelining   runs
                  backup               runs
                  synchronous backup   runs
                  backup of groups     runs
                  config validation    runs
                """, ""), result);
    }

    @Test
    void mapsConfluentCommunityToItsApacheRelease() throws Exception {
        Path libs = install("share/java/kafka");
        Files.createSymbolicLink(libs.resolve("kafka.jar"), find(libs, BROKER_JAR));
        relabel(libs, "8.4.0-ccs");
        Result result = java("check", "--output=json", home.toString());
        assertEquals(0, result.exitCode, result.toString());
        assertTrue(result.stdout.contains("\"kafka_version\": \"8.4.0-ccs\",\n  \"tested\": true"), result.stdout);
    }

    @Test
    void acceptsASourceBuildWithTheMovedDelayedFetch() throws Exception {
        Path libs = install("core/build/dependant-libs-2.13.18");
        relabel(libs, "9.9.0-SNAPSHOT");
        rename(find(libs, BROKER_JAR), "DelayedFetch", Map.of(DELAYED_FETCH, MOVED_DELAYED_FETCH));
        Path broker = move(find(libs, BROKER_JAR), "core/build/libs");
        Files.copy(broker, broker.resolveSibling("kafka_2.13-9.9.0-SNAPSHOT-test.jar"));
        move(find(libs, CLIENTS_JAR), "clients/build/libs");
        Result result = java("check", home.toString(), "--output", "json");
        assertEquals(3, result.exitCode, result.toString());
        assertEquals(List.of("traffic accounting", "backup", "synchronous backup", "backup of groups", "config validation"),
                result.features("supported"));
        assertEquals(List.of("replica selector", "relay", "produce pipelining"), result.features("untested"));
    }

    /** Only the advice uses this field, so the test also shows that the moved class is instrumented. */
    @Test
    void findsAdviceThatDoesNotFitItsClass() throws Exception {
        rename(find(install("libs"), BROKER_JAR), "DelayedFetch",
                Map.of(DELAYED_FETCH, MOVED_DELAYED_FETCH, DELAYED_FETCH + ".params", "parameters"));
        Result result = java("check", "--output", "json", home.toString());
        assertEquals(1, result.exitCode, result.toString());
        assertEquals(List.of("relay"), result.features("mismatch"));
        assertTrue(result.stdout.contains("for the relay in org.apache.kafka.server.purgatory.DelayedFetch"), result.stdout);
    }

    /** The accounting calls this method without a method handle, and would otherwise silently miss the share groups. */
    @Test
    void findsAMissingMemberOfTheClientsJar() throws Exception {
        Path libs = install("libs");
        relabel(libs, "9.9.0");
        String recordsSize = "org/apache/kafka/common/requests/ShareFetchResponse.recordsSize"
                + "(Lorg/apache/kafka/common/message/ShareFetchResponseData$PartitionData;)I";
        rename(find(libs, CLIENTS_JAR), "recordsSize", Map.of(recordsSize, "sizeOfRecords"));
        Result result = java("check", "--output", "json", libs.toString());
        assertEquals(1, result.exitCode, result.toString());
        assertEquals(List.of("traffic accounting"), result.features("mismatch"));
        assertTrue(result.stdout.contains("lacks the hook org.apache.kafka.common.requests.ShareFetchResponse.recordsSize"), result.stdout);
    }

    @Test
    void explainsWrongArguments() throws Exception {
        assertRejected("is not a directory", "check", home.resolve("missing").toString());
        assertRejected("contains no Kafka broker. Expected kafka_2.13-*.jar in libs/", "check", home.toString());
        assertRejected("expected one directory", "check");
        assertRejected("the valid values are text and json", "check", "--output", "yaml", home.toString());
        assertRejected("the only command is check", "chekc");
        assertRejected("Usage:");
        Path libs = install("libs");
        Files.delete(find(libs, CLIENTS_JAR));
        assertRejected("the installation is incomplete", "check", home.toString());
        Files.copy(find(libs, BROKER_JAR), libs.resolve("kafka_2.13-0.0.1.jar"));
        assertRejected("several versions of the broker", "check", home.toString());
        Result help = java("check", "--help");
        assertEquals(0, help.exitCode);
        assertTrue(help.stdout.contains("Example:"), help.stdout);
    }

    @Test
    void escapesJsonStrings() {
        assertEquals("\"a\\\"\\\\\\u000a\\u2026\"", Report.quote("a\"\\\n…"));
    }

    private void assertRejected(String message, String... arguments) throws Exception {
        Result result = java(arguments);
        assertEquals(2, result.exitCode, result.toString());
        assertEquals("", result.stdout);
        assertTrue(result.stderr.contains(message), result.stderr);
    }

    /** Links the jars of the newest Kafka into a new directory. */
    private Path install(String directory) throws IOException {
        Path libs = Files.createDirectories(home.resolve(directory));
        try (Stream<Path> jars = Files.list(NEWEST.libs())) {
            for (Path jar : jars.toList()) {
                Files.createSymbolicLink(libs.resolve(jar.getFileName()), jar.toAbsolutePath());
            }
        }
        return libs;
    }

    private static Path find(Path libs, String glob) throws IOException {
        try (DirectoryStream<Path> matches = Files.newDirectoryStream(libs, glob)) {
            return matches.iterator().next();
        }
    }

    private Path move(Path jar, String directory) throws IOException {
        return Files.move(jar, Files.createDirectories(home.resolve(directory)).resolve(jar.getFileName()));
    }

    /** Changes Kafka's version, with a jar that comes first on the class path. */
    private static void relabel(Path libs, String version) throws IOException {
        try (FileSystem jar = FileSystems.newFileSystem(libs.resolve("0-version.jar"), Map.of("create", "true"))) {
            Path directory = Files.createDirectory(jar.getPath("kafka"));
            Files.writeString(directory.resolve("kafka-version.properties"), "version=" + version);
        }
    }

    /**
     * Replaces the link to a jar with a copy in which classes or members are renamed.
     *
     * @param marker occurs in every class file that must change
     * @param names the new names, in the format of {@link SimpleRemapper}
     */
    private static void rename(Path link, String marker, Map<String, String> names) throws IOException {
        Path original = link.toRealPath();
        Files.delete(link);
        try (ZipFile in = new ZipFile(original.toFile()); ZipOutputStream out = new ZipOutputStream(Files.newOutputStream(link))) {
            out.setLevel(Deflater.NO_COMPRESSION);
            for (ZipEntry entry : Collections.list(in.entries())) {
                String name = entry.getName();
                byte[] content = in.getInputStream(entry).readAllBytes();
                if (name.endsWith(".class") && new String(content, ISO_8859_1).contains(marker)) {
                    ClassReader reader = new ClassReader(content);
                    ClassWriter writer = new ClassWriter(0);
                    reader.accept(new ClassRemapper(writer, new SimpleRemapper(Opcodes.ASM9, names)), 0);
                    content = writer.toByteArray();
                    name = names.getOrDefault(reader.getClassName(), reader.getClassName()) + ".class";
                }
                out.putNextEntry(new ZipEntry(name));
                out.write(content);
            }
        }
    }

    private Result java(String... arguments) throws Exception {
        Path stderr = home.resolve("stderr");
        ProcessBuilder builder = new ProcessBuilder(Path.of(System.getProperty("java.home"), "bin", "java").toString(),
                "-XX:TieredStopAtLevel=1", "-jar", JAR.toString()).redirectError(stderr.toFile());
        builder.command().addAll(List.of(arguments));
        Process process = builder.start();
        String stdout = new String(process.getInputStream().readAllBytes(), UTF_8);
        return new Result(process.waitFor(), stdout, Files.readString(stderr));
    }
}
