// SPDX-License-Identifier: Apache-2.0
package io.walbridge.simulator.cluster;

import io.walbridge.simulator.runtime.VirtualTime;

import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;

/** Changes walbridge.backup.sync.topics, and knows since when every broker has had each topic selected. */
public final class SyncSelection {
    private static final Duration POLL = Duration.ofMillis(20);

    private final Map<String, Duration> selectedSince = new HashMap<>();
    private int changes;

    SyncSelection(ClusterSpec spec) {
        for (String topic : spec.broker(1).properties().getOrDefault(Settings.SYNC_TOPICS, "").split(",")) {
            selectedSince.put(topic, Duration.ZERO);
        }
    }

    /** Whether all brokers have had a topic selected from an earlier time until now. */
    public boolean isSelectedSince(String topic, Duration time) {
        Duration since = selectedSince.get(topic);
        return since != null && since.compareTo(time) <= 0;
    }

    /** Selects exactly these topics. Unless there are none, it waits until the running brokers have applied that. */
    public void select(Cluster cluster, List<String> topics) throws InterruptedException {
        selectedSince.keySet().retainAll(topics);
        // Each value is unique, so that a broker with stale metadata cannot seem to have applied it.
        String value = topics.isEmpty() ? "" : String.join(",", topics) + ",change-" + ++changes;
        Operator operator = Operator.atController(cluster);
        operator.configure(Operator.brokerResource(Operator.ALL_BROKERS), Settings.SYNC_TOPICS, value);
        operator.close();
        while (!topics.isEmpty() && !cluster.brokers().stream().allMatch(broker -> hasApplied(broker, value))) {
            VirtualTime.sleep(POLL);
        }
        topics.forEach(topic -> selectedSince.putIfAbsent(topic, VirtualTime.now()));
    }

    /** A broker that is down catches up with the metadata before it leads a partition. */
    private static boolean hasApplied(KafkaNode broker, String value) {
        return broker.process().isDead() || value.equals(broker.appliedProperty(Settings.SYNC_TOPICS));
    }
}
