// SPDX-License-Identifier: Apache-2.0
package io.walbridge.simulator.plan;

import java.util.List;
import java.util.Map;
import java.util.function.LongFunction;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import java.util.stream.LongStream;
import java.util.stream.Stream;

/** Parses the plans that a command line names. */
public final class PlanSelection {
    private static final Pattern SEEDS = Pattern.compile("(\\d{1,18})(?:-(\\d{1,18}))?");
    private static final Map<String, LongFunction<Plan>> SEEDS_BY_PREFIX =
            Map.of(RandomSyncPlan.PREFIX, RandomSyncPlan::draw, RandomTablePlan.PREFIX, RandomTablePlan::draw);

    private PlanSelection() {}

    /**
     * @param item a seed, a range of seeds, the name of a scenario, or "scenarios". With the prefix "sync-", it selects
     *     among the plans with the synchronous backup. With "sealed-sync-", their buckets can seal. With "table-", it
     *     selects seeds with the backup of a compacted topic.
     * @throws IllegalArgumentException if it selects nothing
     */
    public static List<Plan> parse(String item) {
        if (item.startsWith(Plan.SEALED_PREFIX + RandomSyncPlan.PREFIX)) {
            return parse(item.substring(Plan.SEALED_PREFIX.length())).stream().map(Plan::withSealingBuckets).toList();
        }
        boolean isSync = item.startsWith(RandomSyncPlan.PREFIX);
        String prefix = SEEDS_BY_PREFIX.keySet().stream().filter(item::startsWith).findAny().orElse("");
        String selector = item.substring(prefix.length());
        List<Plan> scenarios = isSync ? SyncScenarios.all() : Scenarios.all();
        Matcher seeds = SEEDS.matcher(selector);
        List<Plan> plans;
        if (seeds.matches()) {
            long first = Long.parseLong(seeds.group(1));
            long last = seeds.group(2) == null ? first : Long.parseLong(seeds.group(2));
            plans = LongStream.rangeClosed(first, last).mapToObj(SEEDS_BY_PREFIX.getOrDefault(prefix, RandomPlan::draw)).toList();
        } else if (selector.equals("scenarios")) {
            plans = scenarios;
        } else {
            plans = Stream.of(Scenarios.all(), Scenarios.slow(), SyncScenarios.all()).flatMap(List::stream)
                    .filter(plan -> item.equals(plan.name())).toList();
        }
        if (plans.isEmpty()) {
            throw new IllegalArgumentException("'" + item + "' is not a seed, a range of seeds, 'scenarios', or one of "
                    + scenarios.stream().map(Plan::name).toList());
        }
        return plans;
    }
}
