// SPDX-License-Identifier: Apache-2.0
package io.walbridge.verify;

import io.walbridge.shim.DaemonChannel;
import io.walbridge.shim.GrpcRemoteWalStorageManager;
import io.walbridge.shim.GrpcRemoteWalStorageManagerConfig;
import org.apache.kafka.server.log.remote.storage.RemoteWalLogSegmentMetadata;
import org.apache.kafka.server.log.remote.storage.RemoteWalStorageManager;

import java.io.IOException;
import java.io.InputStream;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.TreeMap;
import java.util.concurrent.Callable;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import java.util.function.Predicate;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import java.util.stream.Stream;

/**
 * Reads a broker's backup through the shim and compares it with the segment files. Prints one line of JSON: a summary with
 * exit code 0, or the first mismatch with exit code 1.
 *
 * <p>It requires {@code --target}, {@code --cluster-id}, {@code --broker-id}, {@code --log-dirs}, and either
 * {@code --topics}, which are checked from their first segment, or {@code --partitions TOPIC-N:LOG_START_OFFSET,...}.
 */
public final class Main {
    private static final Duration LIST_TIMEOUT = Duration.ofMinutes(5);
    private static final int PARALLEL = 4;
    private static final Pattern PARTITION_DIR = Pattern.compile("(.+)-\\d+");

    private final Map<String, String> options = new HashMap<>();
    /** The log start offsets of --partitions, by partition name. */
    private final Map<String, Long> starts = new HashMap<>();

    private Main(String[] args) {
        for (int i = 0; i < args.length; i += 2) {
            options.put(args[i], args[i + 1]);
        }
    }

    public static void main(String[] args) {
        try {
            System.out.println(new Main(args).verify().json());
            System.exit(0);
        } catch (Exception e) {
            e.printStackTrace();
            Throwable error = e instanceof ExecutionException ? e.getCause() : e;
            System.out.println(Json.encode(
                    Map.of("error", error instanceof MismatchException ? error.getMessage() : error.toString())));
            System.exit(1);
        }
    }

    private String option(String name) {
        return Objects.requireNonNull(options.get(name), name + " is required");
    }

    private Summary verify() throws Exception {
        int brokerId = Integer.parseInt(option("--broker-id"));
        Map<String, Object> config = Map.of(GrpcRemoteWalStorageManagerConfig.TARGET, option("--target"),
                GrpcRemoteWalStorageManagerConfig.CLUSTER_ID, option("--cluster-id"),
                GrpcRemoteWalStorageManagerConfig.BROKER_ID, brokerId);
        try (DaemonChannel daemon = new DaemonChannel(new GrpcRemoteWalStorageManagerConfig(config), "listing");
             GrpcRemoteWalStorageManager shim = new GrpcRemoteWalStorageManager()) {
            shim.configure(config);
            Listing listing = Listing.of(daemon, brokerId, LIST_TIMEOUT);
            Summary summary = new Summary();
            summary.add("objects", listing.objects());
            List<Callable<Void>> checks = new ArrayList<>();
            (options.containsKey("--topics") ? topicLogs(listing) : partitionLogs()).forEach((name, dir) ->
                    checks.add(() -> check(dir, shim, listing.entries(name), summary)));
            for (Future<Void> check : Executors.newFixedThreadPool(PARALLEL).invokeAll(checks)) {
                check.get();
            }
            return summary;
        }
    }

    private Void check(Path dir, RemoteWalStorageManager shim, List<RemoteWalLogSegmentMetadata> entries,
                       Summary summary) throws Exception {
        try {
            BrokerLog log = new BrokerLog(dir, starts.getOrDefault(dir.getFileName().toString(), -1L));
            new PartitionCheck(log, summary).run(entries, entry -> {
                try (InputStream stream = shim.fetchLogSegment(entry, 0, Integer.MAX_VALUE)) {
                    return stream.readAllBytes();
                }
            });
            return null;
        } catch (RuntimeException e) {
            // Kafka's exceptions do not name the partition.
            throw new IOException(dir.getFileName() + ": " + e.getMessage(), e);
        }
    }

    private Map<String, Path> topicLogs(Listing listing) throws IOException, MismatchException {
        List<String> topics = List.of(option("--topics").split(","));
        Predicate<String> selected = partition -> {
            Matcher name = PARTITION_DIR.matcher(partition);
            return name.matches() && topics.contains(name.group(1));
        };
        Map<String, Path> logs = findLogs(selected);
        for (String partition : listing.partitions()) {
            if (selected.test(partition) && !logs.containsKey(partition)) {
                throw new MismatchException("%s is stored, but the broker has no log of it", partition);
            }
        }
        return logs;
    }

    private Map<String, Path> partitionLogs() throws IOException, MismatchException {
        for (String partition : option("--partitions").split(",")) {
            String[] nameAndStart = partition.split(":");
            starts.put(nameAndStart[0], Long.parseLong(nameAndStart[1]));
        }
        Map<String, Path> logs = findLogs(starts::containsKey);
        if (logs.size() != starts.size()) {
            throw new MismatchException("the broker has logs for %s, expected %s", logs.keySet(), starts.keySet());
        }
        return logs;
    }

    /** Returns the directories of the selected partitions, by partition name. */
    private Map<String, Path> findLogs(Predicate<String> selected) throws IOException {
        Map<String, Path> found = new TreeMap<>();
        for (String logDir : option("--log-dirs").split(",")) {
            try (Stream<Path> dirs = Files.list(Path.of(logDir))) {
                dirs.forEach(dir -> found.put(dir.getFileName().toString(), dir));
            }
        }
        found.keySet().removeIf(selected.negate());
        return found;
    }
}
