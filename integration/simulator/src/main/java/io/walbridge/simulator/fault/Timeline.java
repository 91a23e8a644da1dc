// SPDX-License-Identifier: Apache-2.0
package io.walbridge.simulator.fault;

import io.walbridge.simulator.cluster.Cluster;
import io.walbridge.simulator.cluster.Operator;
import io.walbridge.simulator.network.Network;
import io.walbridge.simulator.observe.Interval;
import io.walbridge.simulator.observe.LogCapture;
import io.walbridge.simulator.runtime.VirtualTime;
import io.walbridge.simulator.workload.Workload;

import java.io.IOException;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;

/** When each fault of a simulation was active. */
public final class Timeline {
    private final List<Entry> entries = new ArrayList<>();

    /** One injected fault. */
    public static final class Entry {
        private final FaultSequence.Step step;
        private final Duration start = VirtualTime.now();
        private final List<String> notes = new ArrayList<>();
        /** Null until the fault has been repaired. */
        private Duration end;
        private boolean isUnmatched;

        private Entry(FaultSequence.Step step) {
            this.step = step;
        }

        /** Returns the plan's step, which is the same object in a rerun. */
        public FaultSequence.Step step() {
            return step;
        }

        public Fault fault() {
            return step.fault();
        }

        /** Whether the fault was meant for threads or requests, and has found none. */
        public boolean isUnmatched() {
            return isUnmatched;
        }

        public Interval interval() {
            return new Interval(start, end == null ? start.plus(step.duration()) : end);
        }

        @Override
        public String toString() {
            String until = end == null ? "the end" : VirtualTime.format(end);
            return String.format("%9s to %9s  %s%s", VirtualTime.format(start), until, step.fault(),
                    notes.isEmpty() ? "" : ": " + String.join("; ", notes));
        }
    }

    /** Injects the faults of one sequence, and returns after the last one has been repaired. */
    public void run(FaultSequence sequence, Cluster cluster, Operator operator, Workload workload, Network network, LogCapture log)
            throws IOException, InterruptedException {
        for (FaultSequence.Step step : sequence.steps()) {
            VirtualTime.sleep(step.pause());
            Entry entry = new Entry(step);
            entries.add(entry);
            log.append("FAULT begins: " + step.fault(), null);
            step.fault().inject(new Injection(cluster, operator, workload, network, step.duration(), entry.notes::add,
                    () -> entry.isUnmatched = true));
            entry.end = VirtualTime.now();
            log.append("FAULT ends: " + step.fault(), null);
        }
    }

    /** Returns the faults in the order of their start. */
    public List<Entry> entries() {
        return List.copyOf(entries);
    }
}
