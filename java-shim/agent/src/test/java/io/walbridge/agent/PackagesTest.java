// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent;

import static org.junit.jupiter.api.Assertions.assertEquals;

import org.junit.jupiter.api.Test;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import java.util.stream.Stream;

class PackagesTest {
    private static final Path AGENT = Path.of("src", "main", "java", "io", "walbridge", "agent");
    private static final Pattern IMPORT = Pattern.compile("import io\\.walbridge\\.agent\\.(\\w+)\\.\\w+;");

    /** The allowed dependencies of each package. */
    private static final Map<String, Set<String>> IMPORTS = Map.of(
            "kafka", Set.of(),
            "worker", Set.of(),
            "selector", Set.of(),
            "checkpoint", Set.of("kafka", "worker"),
            "relay", Set.of("kafka", "upload", "worker"),
            "upload", Set.of("kafka", "worker", "checkpoint"),
            "agent", Set.of("kafka", "relay", "selector", "upload", "worker"));

    @Test
    void dependenciesAreAcyclic() throws IOException {
        Map<String, Set<String>> imports = new HashMap<>();
        for (Path file : sources()) {
            Set<String> some = imports.computeIfAbsent(file.getParent().getFileName().toString(), k -> new HashSet<>());
            Matcher matcher = IMPORT.matcher(Files.readString(file));
            while (matcher.find()) {
                some.add(matcher.group(1));
            }
        }
        assertEquals(IMPORTS, imports);
    }

    private static List<Path> sources() throws IOException {
        try (Stream<Path> files = Files.walk(AGENT)) {
            return files.filter(file -> file.toString().endsWith(".java")).toList();
        }
    }
}
