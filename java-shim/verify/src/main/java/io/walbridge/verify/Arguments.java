// SPDX-License-Identifier: Apache-2.0
package io.walbridge.verify;

import java.nio.file.Path;
import java.util.Arrays;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.TreeSet;
import java.util.stream.Collectors;
import java.util.stream.Stream;

/**
 * The command line. Exactly one of topics and starts is non-empty.
 *
 * @param target the daemon's address
 * @param topics the topics to check from their first segment
 * @param starts the log start offset of each topic-partition to check
 */
record Arguments(String target, String clusterId, int brokerId, List<Path> logDirs, Set<String> topics,
                 Map<String, Long> starts) {
    private static final Set<String> OPTIONS =
            new TreeSet<>(Set.of("--target", "--cluster-id", "--broker-id", "--log-dirs"));
    private static final Set<String> SELECTORS = new TreeSet<>(Set.of("--topics", "--partitions"));

    static Arguments parse(String... args) {
        Map<String, String> given = new HashMap<>();
        for (int i = 0; i + 1 < args.length; i += 2) {
            given.put(args[i], args[i + 1]);
        }
        Set<String> missing = new TreeSet<>(OPTIONS);
        missing.removeAll(given.keySet());
        Set<String> other = new TreeSet<>(given.keySet());
        other.removeAll(OPTIONS);
        if (args.length != 2 * given.size() || !missing.isEmpty() || other.size() != 1
                || !SELECTORS.containsAll(other)) {
            throw new IllegalArgumentException("expected all of " + OPTIONS + " and one of " + SELECTORS
                    + ", each with a value; got " + Arrays.toString(args));
        }
        return new Arguments(given.get("--target"), given.get("--cluster-id"),
                Integer.parseInt(given.get("--broker-id")),
                list(given.get("--log-dirs")).map(Path::of).toList(),
                list(given.get("--topics")).collect(Collectors.toSet()),
                list(given.get("--partitions")).map(partition -> partition.split(":"))
                        .collect(Collectors.toMap(named -> named[0], named -> Long.parseLong(named[1]))));
    }

    private static Stream<String> list(String value) {
        return value == null ? Stream.empty() : Arrays.stream(value.split(","));
    }
}
