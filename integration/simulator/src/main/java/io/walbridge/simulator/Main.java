// SPDX-License-Identifier: Apache-2.0
package io.walbridge.simulator;

import com.fasterxml.jackson.databind.ObjectMapper;
import io.walbridge.agent.hook.KafkaVersion;
import io.walbridge.simulator.plan.Plan;
import io.walbridge.simulator.plan.PlanSelection;
import io.walbridge.simulator.runtime.Scheduler;
import picocli.CommandLine;
import picocli.CommandLine.Command;
import picocli.CommandLine.Option;
import picocli.CommandLine.Parameters;

import java.io.IOException;
import java.io.PrintStream;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.Callable;

/** The command line. tools/simulate starts it with the JVM options and the Kafka jars that it needs. */
@Command(name = "tools/simulate", description = "Runs Kafka clusters with Walbridge in virtual time, under random faults.")
public final class Main implements Callable<Integer> {
    @Parameters(split = ",", paramLabel = "SEEDS", defaultValue = "1-100",
            description = "Seeds, ranges such as 1-100, names of scenarios, or 'scenarios' for all of them. "
                    + "With the prefix 'sync-', as in sync-1-100, they select plans with the synchronous backup. "
                    + "With 'sealed-sync-', the buckets of those plans can seal. "
                    + "With 'table-', seeds select plans with the backup of a compacted topic.")
    private List<String> selection;

    @Option(names = "--output", defaultValue = "text", description = "text, or json for one object per line.")
    private Report.Format format;

    @Option(names = "--measure", split = ",", paramLabel = "TABLE",
            description = "Print the documentation's tables instead: stalls, loss or elections (acks=1 loss windows), or selector.")
    private List<Measurements.Table> tables;

    @Option(names = "--benchmark", paramLabel = "FILE",
            description = "Measure the loads in a JSON file instead, and print one JSON object for each. make bench uses it.")
    private Path benchmarkFile;

    @Option(names = "--stock", description = "Run without Walbridge, to find out whether a violation is Kafka's own.")
    private boolean isStock;

    @Option(names = "--verbose", description = "Report passing plans too, and log Kafka's INFO messages.")
    private boolean isVerbose;

    @Option(names = "--fail-fast", description = "Stop at the first failure.")
    private boolean failsFast;

    @Option(names = "--check-replay", description = "At the end, run the first plan again, and fail if its trace differs.")
    private boolean checksReplay;

    @Option(names = "--trace", paramLabel = "FILE", description = "Write each time slice to a file, to compare two runs.")
    private Path traceFile;

    @Option(names = "--logs", paramLabel = "DIRECTORY", defaultValue = ".", description = "Where to write the logs of failures.")
    private Path logDirectory;

    @Option(names = "--scratch", paramLabel = "DIRECTORY", required = true,
            description = "An empty directory for the brokers' data. A seed replays only with the same path.")
    private Path scratch;

    @Option(names = {"-h", "--help"}, usageHelp = true, description = "Print this help.")
    private boolean isHelpRequested;

    @CommandLine.Spec
    private CommandLine.Model.CommandSpec command;

    public static void main(String[] arguments) {
        int status = new CommandLine(new Main()).setCaseInsensitiveEnumValuesAllowed(true).execute(arguments);
        // Kafka's shutdown hooks would run outside a simulation.
        Runtime.getRuntime().halt(status);
    }

    @Override
    public Integer call() throws IOException, InterruptedException {
        List<Plan> plans = selectPlans();
        Watchdog.start();
        if (traceFile != null) {
            Scheduler.logTraceTo(new PrintStream(traceFile.toFile()));
        }
        if (benchmarkFile != null) {
            ObjectMapper json = new ObjectMapper();
            for (Benchmark.Load load : json.readValue(benchmarkFile.toFile(), Benchmark.Load[].class)) {
                System.out.println(json.writeValueAsString(new Benchmark(load).run(scratch)));
            }
            return 0;
        }
        Simulator simulator = new Simulator(scratch, isVerbose);
        if (tables != null) {
            Measurements measurements = new Measurements(simulator, KafkaVersion.get());
            for (Measurements.Table table : tables) {
                measurements.print(table);
            }
            return 0;
        }
        Report report = new Report(format, KafkaVersion.get(), logDirectory, plans.size(), isVerbose);
        List<Long> traces = new ArrayList<>();
        for (Plan plan : plans) {
            report.starting(plan);
            Duration cpuBefore = Watchdog.cpuTime();
            Verdict verdict = isStock ? simulator.judgeStock(plan) : simulator.judge(plan);
            report.add(verdict, Watchdog.cpuTime().minus(cpuBefore));
            traces.add(verdict.outcome().trace());
            if (failsFast && !verdict.hasPassed()) {
                break;
            }
        }
        boolean havePassed = report.finish();
        if (checksReplay && simulator.run(plans.get(0), !isStock).trace() != traces.get(0)) {
            System.err.println("Plan " + plans.get(0).name() + " does not replay exactly. To find out where two runs diverge, use --trace.");
            return 1;
        }
        long retainedClusters = Simulation.countRetainedClusters();
        if (retainedClusters > 1) {
            System.err.println(retainedClusters + " clusters are still in memory, so a long run would exhaust the heap.");
            return 1;
        }
        return havePassed ? 0 : 1;
    }

    private List<Plan> selectPlans() {
        try {
            return selection.stream().flatMap(item -> PlanSelection.parse(item).stream()).toList();
        } catch (IllegalArgumentException e) {
            throw new CommandLine.ParameterException(command.commandLine(), e.getMessage());
        }
    }
}
