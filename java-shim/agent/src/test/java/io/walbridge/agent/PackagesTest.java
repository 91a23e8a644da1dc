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
    private static final Pattern IMPORT = Pattern.compile("import io\\.walbridge\\.agent\\.([a-z.]+)\\.[A-Z][\\w.]*;");

    /** The allowed dependencies of each package. */
    private static final Map<String, Set<String>> IMPORTS = Map.ofEntries(
            Map.entry("hook", Set.of()),
            Map.entry("worker", Set.of()),
            Map.entry("ledger", Set.of()),
            Map.entry("check", Set.of()),
            Map.entry("query", Set.of("hook", "broker")),
            Map.entry("broker", Set.of("hook")),
            Map.entry("zones", Set.of("broker")),
            Map.entry("selector", Set.of("hook", "broker", "zones")),
            Map.entry("accounting", Set.of("hook", "broker", "ledger", "worker", "zones")),
            Map.entry("durable", Set.of("hook", "broker")),
            Map.entry("config", Set.of("hook", "broker", "durable")),
            Map.entry("kafka", Set.of("hook", "broker", "durable")),
            Map.entry("checkpoint", Set.of("broker", "worker")),
            Map.entry("upload", Set.of("hook", "broker", "checkpoint", "durable", "worker")),
            Map.entry("pipelining", Set.of("hook", "broker")),
            Map.entry("relay.hooks", Set.of("hook", "broker", "pipelining")),
            Map.entry("relay", Set.of("broker", "ledger", "pipelining", "relay.hooks", "upload", "worker")));

    @Test
    void dependenciesAreAcyclic() throws IOException {
        Map<String, Set<String>> imports = new HashMap<>();
        for (Path file : sources()) {
            String name = AGENT.relativize(file.getParent()).toString().replace('/', '.');
            Set<String> some = imports.computeIfAbsent(name, k -> new HashSet<>());
            Matcher matcher = IMPORT.matcher(Files.readString(file));
            while (matcher.find()) {
                some.add(matcher.group(1));
            }
            some.remove(name);
        }
        imports.remove(""); // The top-level package connects all others.
        assertEquals(IMPORTS, imports);
    }

    private static List<Path> sources() throws IOException {
        try (Stream<Path> files = Files.walk(AGENT)) {
            return files.filter(file -> file.toString().endsWith(".java")).toList();
        }
    }
}
