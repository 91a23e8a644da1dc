// SPDX-License-Identifier: Apache-2.0
package io.walbridge.simulator.workload;

import io.walbridge.simulator.cluster.Cluster;
import io.walbridge.simulator.cluster.Launcher;
import io.walbridge.simulator.cluster.Zone;
import io.walbridge.simulator.network.Network;
import io.walbridge.simulator.observe.Violations;
import io.walbridge.simulator.runtime.VirtualTime;

import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.SplittableRandom;

/** The running clients of a simulation, each on its own host. */
public final class Workload {
    private static final Duration PAUSE_POLL = Duration.ofMillis(100);

    private final History history = new History();
    /** The threads that exit after {@link #stop}. */
    private final List<Thread> stoppable = new ArrayList<>();
    /** It has one element for each pause that has not ended. */
    private final List<String> pausedTopics = new ArrayList<>();
    private boolean isStopped;

    /** Starts the clients. */
    public Workload(WorkloadSpec spec, long seed, Cluster cluster, Network network, Launcher launcher, Violations violations) {
        SplittableRandom random = new SplittableRandom(seed);
        for (ProducerSpec producer : spec.producers()) {
            ProducerClient client = new ProducerClient(producer, cluster, history, violations, random.split());
            stoppable.add(launcher.startClient(producer.zone(), producer.name(),
                    () -> client.run(() -> isStopped, pausedTopics::contains)));
        }
        for (ConsumerSpec consumer : spec.consumers()) {
            launcher.startClient(consumer.zone(), consumer.name(), new ConsumerClient(consumer, cluster, network, history)::run);
        }
        ForgingClient forger = new ForgingClient(cluster, history);
        stoppable.add(launcher.startClient(Zone.B, "forger", () -> forger.run(() -> isStopped)));
    }

    public History history() {
        return history;
    }

    /** Stops the producers of a topic until {@link #resume}, and waits until their records are acknowledged. */
    public void pause(String topic) throws InterruptedException {
        pausedTopics.add(topic);
        while (history.sent().stream().anyMatch(record -> record.partition().topic().equals(topic) && record.acknowledgedAt() == null)) {
            VirtualTime.sleep(PAUSE_POLL);
        }
    }

    public void resume(String topic) {
        pausedTopics.remove(topic);
    }

    /** Stops producing, and returns the names of the clients that still wait for a response after the timeout. */
    public List<String> stop(Duration timeout) throws InterruptedException {
        isStopped = true;
        List<String> waiting = new ArrayList<>();
        Duration deadline = VirtualTime.now().plus(timeout);
        for (Thread thread : stoppable) {
            if (!VirtualTime.join(thread, deadline.minus(VirtualTime.now()))) {
                waiting.add(thread.getName());
            }
        }
        return waiting;
    }
}
