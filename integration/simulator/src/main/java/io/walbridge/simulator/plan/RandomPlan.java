// SPDX-License-Identifier: Apache-2.0
package io.walbridge.simulator.plan;

import io.walbridge.simulator.cluster.BrokerSpec;
import io.walbridge.simulator.cluster.ClusterSpec;
import io.walbridge.simulator.cluster.Settings;
import io.walbridge.simulator.fault.FaultSequence;
import io.walbridge.simulator.workload.WorkloadSpec;

import java.util.ArrayList;
import java.util.List;
import java.util.Locale;

/** Draws the plan of a seed. */
public final class RandomPlan {
    private RandomPlan() {}

    public static Plan draw(long seed) {
        Dice dice = new Dice(seed);
        RandomFaults.Profile profile = RandomFaults.Profile.of(seed);
        ClusterSpec cluster = new RandomCluster(dice.split()).draw();
        WorkloadSpec workload = new RandomWorkload(dice.split(), profile, cluster.storage()).draw();
        List<FaultSequence> faults = new RandomFaults(dice.split(), cluster, workload).draw(profile);
        String summary = (profile + " faults, " + describe(cluster)).toLowerCase(Locale.ROOT).replace('_', '-');
        Plan plan = new Plan(Long.toString(seed), summary, seed, cluster, workload, faults);
        return new RandomSelector(dice.split(), plan).draw();
    }

    private static String describe(ClusterSpec cluster) {
        long zones = cluster.brokers().stream().map(BrokerSpec::zone).distinct().count();
        List<String> parts = new ArrayList<>();
        parts.add(cluster.storage().name());
        parts.add(cluster.brokers().size() + " brokers in " + zones + " zones");
        if (cluster.broker(1).logDirectories() > 1) {
            parts.add("several disks");
        }
        if (!cluster.brokers().stream().allMatch(BrokerSpec::hasAgent)) {
            parts.add("a stock broker");
        }
        if (cluster.broker(1).properties().containsKey(Settings.SESSION_TIMEOUT_MS)) {
            parts.add("default timeouts");
        }
        return String.join(", ", parts);
    }
}
