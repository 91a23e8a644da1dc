// SPDX-License-Identifier: Apache-2.0
package io.walbridge.simulator;

import io.walbridge.simulator.check.HarmCheck;
import io.walbridge.simulator.check.Outcome;
import io.walbridge.simulator.check.RackAwareCheck;
import io.walbridge.simulator.check.SelectorCost;
import io.walbridge.simulator.fault.Timeline;
import io.walbridge.simulator.observe.Invariant;
import io.walbridge.simulator.observe.Violation;
import io.walbridge.simulator.plan.Plan;

import java.io.IOException;
import java.nio.file.Path;
import java.time.Duration;
import java.util.Comparator;
import java.util.List;
import java.util.Optional;

/** Runs and judges plans, one at a time. */
final class Simulator {
    private final Path scratch;
    private final boolean isVerbose;

    /** @param scratch where the brokers keep their logs */
    Simulator(Path scratch, boolean isVerbose) {
        this.scratch = scratch;
        this.isVerbose = isVerbose;
    }

    Outcome run(Plan plan, boolean hasAgent) throws IOException, InterruptedException {
        return new Simulation(plan, hasAgent, Duration.ZERO, isVerbose).run(scratch);
    }

    /** Runs a plan that has a MeasureCost step. */
    SelectorCost.Sample sampleSelector(Plan plan) throws IOException, InterruptedException {
        Simulation simulation = new Simulation(plan, true, Duration.ZERO, isVerbose);
        Outcome outcome = simulation.run(scratch);
        if (!outcome.violations().isEmpty()) {
            throw new IllegalStateException("cannot measure " + plan.name() + ": " + outcome.violations());
        }
        return simulation.selectorSample().orElseThrow();
    }

    /** Runs a plan with Walbridge, and again on stock Kafka if that is needed to judge the outcome. */
    Verdict judge(Plan plan) throws IOException, InterruptedException {
        Simulation simulation = new Simulation(plan, true, Duration.ZERO, isVerbose);
        Outcome outcome = simulation.run(scratch);
        List<Violation> unmatched = outcome.timeline().stream()
                .filter(Timeline.Entry::isUnmatched)
                .map(entry -> new Violation(Invariant.FAULTS_MATCH, entry.fault() + " matches nothing"))
                .toList();
        if (plan.isScenario() && outcome.violations().isEmpty() && !unmatched.isEmpty()) {
            return new Verdict(plan, outcome, Optional.empty(), List.of(), unmatched);
        }
        if (plan.hasBackup()) {
            return new Verdict(plan, outcome, Optional.empty(), List.of(), outcome.violations());
        }
        HarmCheck harm = new HarmCheck(plan, outcome);
        Optional<SelectorCost.Sample> sample = simulation.selectorSample();
        if (outcome.violations().isEmpty() && sample.isPresent()) {
            List<Violation> costs = new SelectorCost(sample.get(), sampleSelector(plan.withoutSelector())).violations();
            if (!costs.isEmpty()) {
                return new Verdict(plan, outcome, Optional.empty(), harm.descriptions(), costs);
            }
        }
        RackAwareCheck redirects = new RackAwareCheck(plan, outcome);
        if (outcome.violations().isEmpty() && redirects.needsRerun()) {
            Outcome reference = rerunOnStock(plan.withRackAwareSelector(), outcome);
            List<Violation> violations = redirects.compareWith(reference);
            if (!violations.isEmpty()) {
                return new Verdict(plan, outcome, Optional.of(reference), harm.descriptions(), violations);
            }
        }
        if (!outcome.violations().isEmpty() || harm.descriptions().isEmpty()) {
            return new Verdict(plan, outcome, Optional.empty(), harm.descriptions(), outcome.violations());
        }
        Outcome stock = rerunOnStock(plan, outcome);
        return new Verdict(plan, outcome, Optional.of(stock), harm.descriptions(), harm.compareWith(stock));
    }

    /** The rerun covers the times of all stalls of an outcome, including those while the relay was resuming. */
    private Outcome rerunOnStock(Plan plan, Outcome outcome) throws IOException, InterruptedException {
        Duration lastStall = outcome.stalls().stream().map(stall -> stall.interval().end()).max(Comparator.naturalOrder())
                .orElse(Duration.ZERO);
        return new Simulation(plan, false, lastStall, isVerbose).run(scratch);
    }

    /** Runs a plan only on stock Kafka, to find out whether a violation is Kafka's own. */
    Verdict judgeStock(Plan plan) throws IOException, InterruptedException {
        Outcome outcome = run(plan, false);
        return new Verdict(plan, outcome, Optional.empty(), new HarmCheck(plan, outcome).descriptions(), outcome.violations());
    }
}
