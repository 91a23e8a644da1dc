// SPDX-License-Identifier: Apache-2.0
package io.walbridge.simulator.plan;

import io.walbridge.simulator.cluster.Operator;
import io.walbridge.simulator.cluster.Settings;
import io.walbridge.simulator.cluster.Zone;
import io.walbridge.simulator.fault.Fault;
import io.walbridge.simulator.fault.FaultSequence;
import io.walbridge.simulator.fault.SelectorFaults;
import io.walbridge.simulator.workload.ConsumerSpec;
import io.walbridge.simulator.workload.WorkloadSpec;

import java.util.ArrayList;
import java.util.List;

/** Adds the replica selector to most plans, with a control consumer and changes of its settings. */
final class RandomSelector {
    private final Dice dice;
    private final Plan plan;
    private final List<String> topics;

    RandomSelector(Dice dice, Plan plan) {
        this.dice = dice;
        this.plan = plan;
        topics = plan.workload().producedTopics();
    }

    Plan draw() {
        if (dice.oneIn(5)) {
            return plan;
        }
        List<ConsumerSpec> consumers = new ArrayList<>(plan.workload().consumers());
        consumers.add(ConsumerSpec.control(topics, dice.millis(20, 60)));
        // It could not read from a leader in its own zone, so the leader must not change.
        if (!plan.affectsReplicas() && dice.oneIn(3)) {
            consumers.add(new ConsumerSpec("firewalled", Zone.B, dice.pick("", Zone.B.rack()), List.of(Topics.DIRECT), false,
                    dice.millis(20, 60), ConsumerSpec.Style.FIREWALLED));
        }
        List<FaultSequence> faults = new ArrayList<>(plan.faults());
        if (dice.oneIn(2)) {
            faults.add(new FaultSequence(List.of(change(), change())));
        }
        return new Plan(plan.name(), plan.summary() + ", selector", plan.seed(), plan.cluster().with(Settings.SELECTOR_ENABLE, "true"),
                new WorkloadSpec(plan.workload().producers(), consumers), faults);
    }

    /** A change on one broker makes leaders and followers disagree. */
    private FaultSequence.Step change() {
        int broker = dice.oneIn(2) ? Operator.ALL_BROKERS : dice.between(1, plan.cluster().brokers().size());
        Fault fault = dice.pick(
                new SelectorFaults.Reconfigure(broker, Settings.SELECTOR_ENABLE, "false"),
                new SelectorFaults.Reconfigure(broker, "walbridge.selector.exclude.topics", dice.pickFrom(topics)),
                new SelectorFaults.Reconfigure(broker, "walbridge.selector.clients", dice.pickFrom(plan.workload().consumers()).name()),
                new SelectorFaults.Reconfigure(broker, "walbridge.selector.prompt.watermark.enable", "false"));
        return new FaultSequence.Step(dice.millis(100, 2000), fault, dice.millis(200, 3500));
    }
}
