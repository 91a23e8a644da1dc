// SPDX-License-Identifier: Apache-2.0
package io.walbridge.simulator;

import io.walbridge.simulator.check.Outcome;
import io.walbridge.simulator.check.SelectorCost;
import io.walbridge.simulator.cluster.Operator;
import io.walbridge.simulator.cluster.Zone;
import io.walbridge.simulator.fault.ConfigFaults;
import io.walbridge.simulator.fault.Fault;
import io.walbridge.simulator.fault.LeaderChanges;
import io.walbridge.simulator.fault.Outages;
import io.walbridge.simulator.fault.RelayFaults;
import io.walbridge.simulator.observe.Interval;
import io.walbridge.simulator.plan.Plan;
import io.walbridge.simulator.plan.PlanBuilder;
import io.walbridge.simulator.plan.SelectorScenarios;
import io.walbridge.simulator.storage.StorageHost;
import io.walbridge.simulator.storage.StorageKind;
import io.walbridge.simulator.workload.ProducerSpec;
import io.walbridge.simulator.workload.Stall;
import org.apache.kafka.common.TopicPartition;

import java.io.IOException;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Collections;
import java.util.Comparator;
import java.util.List;
import java.util.Locale;
import java.util.LongSummaryStatistics;
import java.util.SplittableRandom;
import java.util.stream.Stream;

/** Measures the tables of the documentation in virtual time, and prints them as Markdown. */
final class Measurements {
    enum Table { STALLS, LOSS, ELECTIONS, SELECTOR }

    private static final String TOPIC = "relayed";
    private static final TopicPartition PARTITION = new TopicPartition(TOPIC, 0);
    private static final int STALL_REPETITIONS = 4;
    /** It lets the relay resume between two events, after its longest cooldown or backoff. */
    private static final Duration STALL_PAUSE = Duration.ofSeconds(6);
    private static final Duration STALL_EVENT_DURATION = Duration.ofSeconds(3);
    private static final int LOSS_REPETITIONS = 15;
    private static final Duration LOSS_RECORD_INTERVAL = Duration.ofMillis(8);
    private static final Duration LOSS_PAUSE = Duration.ofSeconds(2);

    private final Simulator simulator;
    private final String kafka;

    /** The columns of both tables. */
    private enum Setup {
        STOCK("stock Kafka", StorageKind.EXPRESS),
        EXPRESS("S3 Express", StorageKind.EXPRESS),
        REGIONAL("regional bucket", StorageKind.REGIONAL);

        final String title;
        final StorageKind storage;

        Setup(String title, StorageKind storage) {
            this.title = title;
            this.storage = storage;
        }
    }

    /**
     * A row of the stall table. Its faults take turns.
     *
     * @param hasNeighbors whether the old and the new leader also lead a busy relayed topic and an idle direct topic
     */
    private record Event(String title, List<Fault> faults, boolean hasNeighbors) {
        Event(String title, List<Fault> faults) {
            this(title, faults, false);
        }
    }

    Measurements(Simulator simulator, String kafka) {
        this.simulator = simulator;
        this.kafka = kafka;
    }

    void print(Table table) throws IOException, InterruptedException {
        switch (table) {
            case STALLS -> printStalls();
            case LOSS -> printLossWindows("crashes of the leader", new Outages.CrashLeader(PARTITION));
            case ELECTIONS -> {
                printLossWindows("elections directly after a reassignment", new LeaderChanges.Election(PARTITION, 0, false));
                System.out.println();
                printLossWindows("elections 1.5 s after a reassignment", new LeaderChanges.Election(PARTITION, 0, true));
            }
            case SELECTOR -> printSelectorCosts();
        }
        System.out.println();
    }

    private static List<Event> events() {
        int all = Operator.ALL_BROKERS;
        return List.of(
                new Event("none", List.of(new ConfigFaults.SetTopicConfig(TOPIC, "retention.ms", "-1"))),
                new Event("the relay is disabled and enabled", List.of(new ConfigFaults.DisableRelay(all), new ConfigFaults.DeselectTopic(TOPIC))),
                new Event("a daemon exits", onLeaderAndFollower(StorageHost.ProcessState.EXITED)),
                new Event("a daemon hangs", onLeaderAndFollower(StorageHost.ProcessState.HUNG)),
                new Event("all buckets fail or return corrupt data", List.of(
                        new RelayFaults.BucketFault(all, StorageHost.Operation.WRITE, StorageHost.BucketState.FAILING),
                        new RelayFaults.BucketFault(all, StorageHost.Operation.READ, StorageHost.BucketState.FAILING),
                        new RelayFaults.BucketFault(all, StorageHost.Operation.READ, StorageHost.BucketState.CORRUPTING))),
                new Event("all buckets hang", List.of(
                        new RelayFaults.BucketFault(all, StorageHost.Operation.WRITE, StorageHost.BucketState.HANGING),
                        new RelayFaults.BucketFault(all, StorageHost.Operation.READ, StorageHost.BucketState.HANGING))),
                new Event("the leader's index thread blocks", List.of(new RelayFaults.SuspendAgentThread(1, "walbridge-relay-index", 0))),
                new Event("a preferred election", List.of(new LeaderChanges.Election(PARTITION, 0, true))),
                new Event("a preferred election, next to busy relayed and idle direct topics",
                        List.of(new LeaderChanges.Election(PARTITION, 0, true)), /* hasNeighbors= */ true),
                new Event("a rolling restart", List.of(new LeaderChanges.Restart(1), new LeaderChanges.Restart(2), new LeaderChanges.Restart(3))),
                new Event("the leader crashes, with a session timeout of 3 s", List.of(new Outages.CrashLeader(PARTITION))));
    }

    private static List<Fault> onLeaderAndFollower(StorageHost.ProcessState state) {
        return List.of(new RelayFaults.DaemonFault(1, state), new RelayFaults.DaemonFault(2, state));
    }

    private void printStalls() throws IOException, InterruptedException {
        System.out.printf("The longest wait of a synchronous acks=all producer in %d events each, simulated on Kafka %s.%n%n",
                STALL_REPETITIONS, kafka);
        printRow("event", Stream.of(Setup.values()).map(setup -> setup.title).toList());
        printRow("---", Collections.nCopies(Setup.values().length, "---"));
        for (Event event : events()) {
            List<String> cells = new ArrayList<>();
            for (Setup setup : Setup.values()) {
                cells.add(longestStall(event, setup).toMillis() + " ms");
            }
            printRow(event.title, cells);
        }
    }

    private Duration longestStall(Event event, Setup setup) throws IOException, InterruptedException {
        PlanBuilder plan = new PlanBuilder(event.title, setup.storage).topic(TOPIC, true)
                .producer(new ProducerSpec("producer", Zone.A, TOPIC, true, ProducerSpec.Style.SYNCHRONOUS, Duration.ofMillis(60), 1, 2000));
        for (int i = 0; i < STALL_REPETITIONS; i++) {
            plan.fault(STALL_PAUSE, event.faults.get(i % event.faults.size()), STALL_EVENT_DURATION);
        }
        if (event.hasNeighbors) {
            addNeighbors(plan);
        }
        return run(plan.build(), setup).stalls().stream()
                .filter(stall -> stall.topic().equals(TOPIC))
                .map(Stall::length).max(Comparator.naturalOrder()).orElseThrow();
    }

    /** With the relay, these topics leave each direct fetcher in a long poll, which delays the partitions of a new leader. */
    private static void addNeighbors(PlanBuilder plan) {
        for (List<Integer> replicas : List.of(List.of(1, 2, 3), List.of(2, 3, 1))) {
            String busy = "busy-" + replicas.get(0);
            plan.topic("idle-" + replicas.get(0), false, replicas)
                    .topic(busy, true, replicas)
                    .producer(new ProducerSpec(busy, Zone.A, busy, false, ProducerSpec.Style.PIPELINED, Duration.ofMillis(50), 1, 1000));
        }
    }

    private void printLossWindows(String events, Fault event) throws IOException, InterruptedException {
        System.out.printf("The acknowledged acks=1 records lost in %d %s, with a record every %d ms on average, "
                + "simulated on Kafka %s. A window is the period of traffic that one event loses.%n%n",
                LOSS_REPETITIONS, events, LOSS_RECORD_INTERVAL.toMillis(), kafka);
        printRow("replication", List.of("lost records", "mean window", "largest window"));
        printRow("---", List.of("---", "---", "---"));
        for (Setup setup : Setup.values()) {
            LongSummaryStatistics lost = lostRecordsPerEvent(event, setup);
            long intervalMs = LOSS_RECORD_INTERVAL.toMillis();
            printRow(setup.title, List.of(Long.toString(lost.getSum()),
                    String.format(Locale.ROOT, "%.1f ms", lost.getAverage() * intervalMs), lost.getMax() * intervalMs + " ms"));
        }
    }

    private LongSummaryStatistics lostRecordsPerEvent(Fault event, Setup setup) throws IOException, InterruptedException {
        PlanBuilder plan = new PlanBuilder("loss", setup.storage).topic(TOPIC, true)
                .producer(new ProducerSpec("producer", Zone.A, TOPIC, false, ProducerSpec.Style.PIPELINED, LOSS_RECORD_INTERVAL, 1, 200));
        SplittableRandom random = new SplittableRandom(0);
        for (int i = 0; i < LOSS_REPETITIONS; i++) {
            plan.fault(LOSS_PAUSE.plusMillis(random.nextInt(500)), event, Duration.ZERO);
            plan.fault(Duration.ZERO, new LeaderChanges.PreferCurrentLeaders(), Duration.ZERO);
        }
        Outcome outcome = run(plan.build(), setup);
        return outcome.timeline().stream().filter(entry -> entry.fault().equals(event)).mapToLong(entry -> {
            Interval period = new Interval(entry.interval().start().minus(LOSS_PAUSE.dividedBy(2)), entry.interval().end().plus(LOSS_PAUSE.dividedBy(2)));
            return outcome.lostRecords().stream().filter(record -> period.overlaps(Interval.instant(record.acknowledgedAt()))).count();
        }).summaryStatistics();
    }

    private void printSelectorCosts() throws IOException, InterruptedException {
        System.out.printf("What the replica selector adds, simulated on Kafka %s.%n%n", kafka);
        printRow("scenario", List.of("topic", "added p50", "added p99", "replica fetches"));
        printRow("---", Collections.nCopies(4, "---"));
        for (Plan plan : SelectorScenarios.costs()) {
            SelectorCost cost = new SelectorCost(simulator.sampleSelector(plan), simulator.sampleSelector(plan.withoutSelector()));
            double fetchRatio = (double) cost.enabled().replicaFetches() / cost.disabled().replicaFetches();
            for (String topic : cost.enabled().addedLatencies().keySet()) {
                printRow(plan.name(), List.of(topic,
                        String.format(Locale.ROOT, "%.1f ms", cost.addedLatency(topic, 50).toNanos() / 1e6),
                        String.format(Locale.ROOT, "%.1f ms", cost.addedLatency(topic, 99).toNanos() / 1e6),
                        String.format(Locale.ROOT, "%.2f times", fetchRatio)));
            }
        }
    }

    private Outcome run(Plan plan, Setup setup) throws IOException, InterruptedException {
        Outcome outcome = simulator.run(plan, setup != Setup.STOCK);
        if (!outcome.violations().isEmpty() || !outcome.laggards().isEmpty()) {
            throw new IllegalStateException("cannot measure " + plan.name() + ": " + outcome.violations() + outcome.laggards());
        }
        return outcome;
    }

    private static void printRow(String title, List<String> cells) {
        System.out.println("| " + title + " | " + String.join(" | ", cells) + " |");
    }
}
