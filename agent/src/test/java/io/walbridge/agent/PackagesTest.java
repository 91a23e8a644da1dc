// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;

import org.junit.jupiter.api.Test;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayDeque;
import java.util.Deque;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import java.util.stream.Stream;

/** Keeps the agent's packages in the tree that docs/design/architecture.md describes. */
class PackagesTest {
    private static final Path AGENT = Path.of("src", "main", "java", "io", "walbridge", "agent");
    /** Matches an import, a static import or a qualified name. Its group is the package. */
    private static final Pattern REFERENCE = Pattern.compile("io\\.walbridge\\.agent\\.([a-z.]+)\\.[A-Z]");
    /** The package that connects all others. It may import any of them. */
    private static final String TOP_LEVEL = "";

    /** The dependencies of each package. A new one needs an entry here, and must not be {@link #FORBIDDEN}. */
    private static final Map<String, Set<String>> IMPORTS = Map.ofEntries(
            Map.entry("hook", Set.of()),
            Map.entry("worker", Set.of()),
            Map.entry("ledger", Set.of()),
            Map.entry("check", Set.of()),
            Map.entry("daemon", Set.of()),
            Map.entry("query", Set.of("hook", "broker")),
            Map.entry("broker", Set.of("hook")),
            Map.entry("zones", Set.of("broker")),
            Map.entry("selector", Set.of("hook", "broker", "zones")),
            Map.entry("accounting", Set.of("hook", "broker", "ledger", "worker", "zones")),
            Map.entry("config", Set.of("hook", "broker")),
            Map.entry("upload", Set.of("broker", "worker")),
            Map.entry("checkpoint", Set.of("broker", "worker")),
            Map.entry("groups", Set.of("hook", "broker", "daemon", "worker")),
            Map.entry("backup", Set.of("broker", "checkpoint", "groups", "upload", "worker")),
            Map.entry("sync", Set.of("hook", "broker", "backup", "upload", "worker")),
            Map.entry("pipelining", Set.of("hook", "broker", "worker")),
            Map.entry("relay.hooks", Set.of("hook", "broker")),
            Map.entry("relay", Set.of("broker", "daemon", "ledger", "relay.hooks", "upload", "worker")));

    /** The dependencies that must not exist, not even through other packages. */
    private static final List<Rule> FORBIDDEN = List.of(
            new Rule(IMPORTS.keySet(), Set.of("sync"),
                    "the backup must run on a Kafka whose high watermark the agent cannot cap"),
            new Rule(Set.of("upload"), Set.of("relay", "relay.hooks", "backup"),
                    "the engine serves both features, which supply their decisions through an UploadPolicy"),
            new Rule(Set.of("upload"), Set.of("checkpoint"),
                    "only the backup resumes after a restart; the relay always starts at the log end"),
            new Rule(Set.of("relay"), Set.of("backup", "checkpoint"),
                    "the relay fails open, and must run without the backup"),
            new Rule(Set.of("backup", "sync"), Set.of("relay", "relay.hooks", "pipelining"),
                    "the backup fails closed, and must not depend on a route or on the relay's hooks"),
            new Rule(Set.of("accounting"), Set.of("selector", "relay", "backup"),
                    "the accounting measures a cluster before any other feature is enabled"),
            new Rule(Set.of("accounting", "selector"), Set.of("upload"),
                    "the accounting and the selector run without a daemon or a bucket"),
            new Rule(Set.of("config"), Set.of("accounting", "selector", "relay", "backup"),
                    "it also runs on controllers, and gets the features' properties from the top-level package"));

    private record Rule(Set<String> importers, Set<String> imported, String reason) {}

    @Test
    void packagesImportExactlyTheListedOnes() throws IOException {
        assertEquals(IMPORTS, actualImports());
    }

    @Test
    void dependenciesAreAcyclic() throws IOException {
        Map<String, Set<String>> imports = actualImports();
        for (String name : imports.keySet()) {
            assertFalse(transitiveImports(name, imports).contains(name), name + " depends on itself");
        }
    }

    @Test
    void noDependencyIsForbidden() throws IOException {
        Map<String, Set<String>> imports = actualImports();
        for (Rule rule : FORBIDDEN) {
            for (String importer : rule.importers()) {
                Set<String> forbidden = transitiveImports(importer, imports);
                forbidden.retainAll(rule.imported());
                assertEquals(Set.of(), forbidden, importer + " must not depend on " + forbidden + ": " + rule.reason());
            }
        }
    }

    private static Set<String> transitiveImports(String name, Map<String, Set<String>> imports) {
        Set<String> reached = new HashSet<>();
        Deque<String> pending = new ArrayDeque<>(imports.get(name));
        while (!pending.isEmpty()) {
            String next = pending.pop();
            if (reached.add(next)) {
                pending.addAll(imports.get(next));
            }
        }
        return reached;
    }

    /** Returns the other packages that each package's sources refer to. */
    private static Map<String, Set<String>> actualImports() throws IOException {
        Map<String, Set<String>> imports = new HashMap<>();
        for (Path file : sources()) {
            String name = AGENT.relativize(file.getParent()).toString().replace('/', '.');
            Set<String> imported = imports.computeIfAbsent(name, key -> new HashSet<>());
            Matcher matcher = REFERENCE.matcher(Files.readString(file));
            while (matcher.find()) {
                imported.add(matcher.group(1));
            }
            imported.remove(name);
        }
        imports.remove(TOP_LEVEL);
        return imports;
    }

    /** Returns the source files, except the package comments, which may link to any package. */
    private static List<Path> sources() throws IOException {
        try (Stream<Path> files = Files.walk(AGENT)) {
            return files.filter(file -> file.toString().endsWith(".java") && !file.endsWith("package-info.java")).toList();
        }
    }
}
