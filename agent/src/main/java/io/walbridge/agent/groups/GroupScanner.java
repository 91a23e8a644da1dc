// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.groups;

import com.google.protobuf.ByteString;
import io.walbridge.agent.broker.Broker;
import io.walbridge.agent.broker.LeaderPartition;
import io.walbridge.agent.worker.LogThrottle;
import io.walbridge.agent.worker.WorkerLoop;
import io.walbridge.proto.frame.v1.SnapshotCoverage;
import io.walbridge.proto.v1.StoreGroupsRequest;
import org.apache.kafka.common.Uuid;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

import java.time.Duration;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.TreeMap;
import java.util.concurrent.locks.LockSupport;
import java.util.function.Consumer;
import java.util.function.LongSupplier;
import java.util.function.Predicate;
import java.util.function.Supplier;

/** Decides when to scan the coordinator's groups, and whether to store the result. Only {@link #stop} is thread-safe. */
final class GroupScanner implements WorkerLoop.Step {
    /**
     * How long a topic must have had its id before a scan begins. Kafka publishes the id of a recreated topic before the coordinator drops
     * the former topic's offsets.
     */
    private static final Duration SETTLE_TIME = Duration.ofSeconds(1);
    /** The pause after a scan is this many times its duration, within the limits below. That bounds its share of a core. */
    private static final int PAUSE_FACTOR = 30;
    private static final Duration MIN_PAUSE = Duration.ofSeconds(10);
    /** Replaces MIN_PAUSE if the scope has changed, because a recovery fails for a topic or a partition that no snapshot covers. */
    private static final Duration MIN_PAUSE_AFTER_CHANGE = Duration.ofSeconds(2);
    /** Also the longest time between two stored snapshots that are equal. A recovery accepts twice that age. */
    private static final Duration MAX_PAUSE = Duration.ofMinutes(1);

    private static final Logger LOG = LoggerFactory.getLogger(GroupScanner.class);

    private final Broker broker;
    private final GroupCoordinator coordinator;
    private final Supplier<Predicate<String>> selection;
    private final Consumer<StoreGroupsRequest> store;
    private final LogThrottle throttle;
    private final LongSupplier nanoClock;
    private volatile boolean isStopped;

    private Observation observed;
    // These fields describe the last scan.
    private Scope scanned = Scope.NONE;
    private long scannedAtNanos;
    private long scanNanos;
    /** The shorter of the last two scans' durations. A single slow scan, such as the JVM's first, causes no long pause. */
    private long usualScanNanos;
    /** When the scans began to have problems, or null if the last one had none. */
    private Long failingSinceNanos;
    // These fields describe the last stored snapshot.
    private ByteString storedHash;
    private long storedAtNanos;

    /** What a scan should cover: the selected topics' ids by their names, and the broker's coordinator partitions. */
    private record Scope(Map<String, Uuid> topics, Set<LeaderPartition> partitions) {
        static final Scope NONE = new Scope(Map.of(), Set.of());
    }

    /** A scope, with the leadership version and the selection from which it was derived. */
    private record Observation(Scope scope, long version, Predicate<String> isSelected, long atNanos) {}

    /**
     * @param selection returns whether a topic is selected. Each new selection must be a new object.
     * @param store waits until a part is stored, and otherwise throws
     */
    GroupScanner(Broker broker, GroupCoordinator coordinator, Supplier<Predicate<String>> selection,
            Consumer<StoreGroupsRequest> store, LogThrottle throttle, LongSupplier nanoClock) {
        this.broker = broker;
        this.coordinator = coordinator;
        this.selection = selection;
        this.store = store;
        this.throttle = throttle;
        this.nanoClock = nanoClock;
        observed = new Observation(Scope.NONE, -1, null, nanoClock.getAsLong());
    }

    /** Ends a running scan after its current group. */
    void stop() {
        isStopped = true;
    }

    @Override
    public void runOnce() throws InterruptedException {
        poll();
        LockSupport.parkNanos(SETTLE_TIME.toNanos());
    }

    /** Scans the scope that the last call has observed, if that is due, and then observes the scope again. */
    void poll() throws InterruptedException {
        if (nanoClock.getAsLong() - observed.atNanos() < SETTLE_TIME.toNanos()) {
            return;
        }
        if (isDue(observed.scope())) {
            scan(observed.scope());
        }
        long version = broker.leadershipVersion();
        Predicate<String> isSelected = selection.get();
        boolean isUnchanged = version == observed.version() && isSelected.equals(observed.isSelected());
        observed = new Observation(isUnchanged ? observed.scope() : readScope(isSelected), version, isSelected, nanoClock.getAsLong());
    }

    private Scope readScope(Predicate<String> isSelected) {
        Set<LeaderPartition> partitions = Set.copyOf(GroupScan.coordinatorPartitions(broker));
        if (partitions.isEmpty()) {
            return Scope.NONE;
        }
        Map<String, Uuid> topics = new TreeMap<>();
        broker.topicNames().stream().filter(isSelected).forEach(name -> topics.computeIfAbsent(name, broker::topicId));
        return new Scope(topics, partitions);
    }

    private boolean isDue(Scope scope) {
        if (scope.topics().isEmpty()) {
            return false;
        }
        long pauseNanos = pauseNanos(scope.equals(scanned) ? MIN_PAUSE : MIN_PAUSE_AFTER_CHANGE);
        boolean hasPaused = scanned.equals(Scope.NONE) || nanoClock.getAsLong() - scannedAtNanos >= pauseNanos;
        // The metadata of a fenced or replaced broker may be stale.
        return hasPaused && broker.hasStarted() && !broker.isReplaced() && broker.liveBrokers().contains(broker.id());
    }

    private long pauseNanos(Duration min) {
        return Math.min(Math.max(PAUSE_FACTOR * usualScanNanos, min.toNanos()), MAX_PAUSE.toNanos());
    }

    private void scan(Scope scope) throws InterruptedException {
        long startNanos = nanoClock.getAsLong();
        scanned = scope;
        try {
            SnapshotWriter writer = new SnapshotWriter(store, System.currentTimeMillis());
            GroupScan scan = new GroupScan(broker, coordinator, scope.topics());
            Optional<SnapshotCoverage> coverage = scan.run(writer, () -> isStopped);
            coverage.ifPresent(covered -> storeIfNeeded(writer, covered));
            scan.problem().ifPresentOrElse(this::recordProblem, () -> failingSinceNanos = null);
        } catch (RuntimeException e) {
            recordProblem(e.toString());
        } finally {
            scannedAtNanos = nanoClock.getAsLong();
            usualScanNanos = Math.min(scanNanos, scannedAtNanos - startNanos);
            scanNanos = scannedAtNanos - startNanos;
        }
    }

    /** Omits an unchanged snapshot if the next one is early enough, because requests are billed. */
    private void storeIfNeeded(SnapshotWriter writer, SnapshotCoverage coverage) {
        ByteString hash = writer.hash(coverage);
        long nowNanos = nanoClock.getAsLong();
        boolean canWait = nowNanos + pauseNanos(MIN_PAUSE) - storedAtNanos <= MAX_PAUSE.toNanos();
        if (!hash.equals(storedHash) || !canWait || writer.hasStoredPart()) {
            storedHash = null; // A write that fails may have stored the snapshot nevertheless.
            writer.finish(coverage, System.currentTimeMillis());
            storedHash = hash;
            storedAtNanos = nowNanos;
        }
    }

    /** Logs only a lasting problem, because a partition's load or a daemon's restart is normal. */
    private void recordProblem(String problem) {
        long nowNanos = nanoClock.getAsLong();
        if (failingSinceNanos == null) {
            failingSinceNanos = nowNanos;
        }
        if (nowNanos - failingSinceNanos >= MAX_PAUSE.toNanos() && throttle.allows(GroupScanner.class)) {
            LOG.warn("Cannot back up all groups' offsets; the backup keeps earlier ones, and `walbridge backup verify` fails: {}", problem);
        } else {
            LOG.debug("Cannot back up all groups' offsets: {}", problem);
        }
    }
}
