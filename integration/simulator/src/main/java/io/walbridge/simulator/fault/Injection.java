// SPDX-License-Identifier: Apache-2.0
package io.walbridge.simulator.fault;

import io.walbridge.simulator.cluster.Cluster;
import io.walbridge.simulator.cluster.KafkaNode;
import io.walbridge.simulator.cluster.Operator;
import io.walbridge.simulator.network.Network;
import io.walbridge.simulator.runtime.VirtualTime;
import io.walbridge.simulator.workload.Workload;

import java.time.Duration;
import java.util.List;
import java.util.function.Consumer;

/**
 * What a fault can act on.
 *
 * @param notes receives the choices that depend on the cluster's state, for the timeline
 * @param onNoMatch is called if the fault has affected no thread or request
 */
public record Injection(Cluster cluster, Operator operator, Workload workload, Network network, Duration duration,
        Consumer<String> notes, Runnable onNoMatch) {
    /** Waits for the fault's duration. */
    void hold() throws InterruptedException {
        VirtualTime.sleep(duration);
    }

    /** Returns the scheduler's time at which a fault that starts now ends. */
    long end() {
        return VirtualTime.after(duration);
    }

    void note(String text) {
        notes.accept(text);
    }

    /** States how many threads or requests the fault has affected. A scenario fails if there were none. */
    void matched(long count) {
        if (count == 0) {
            note("it matches no thread or request");
            onNoMatch.run();
        }
    }

    /** Returns the ids of all brokers for Operator.ALL_BROKERS, and otherwise the given id. */
    List<Integer> brokers(int id) {
        return id == Operator.ALL_BROKERS ? cluster.brokers().stream().map(KafkaNode::id).toList() : List.of(id);
    }
}
