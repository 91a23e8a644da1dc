// SPDX-License-Identifier: Apache-2.0
package io.walbridge.simulator.workload;

import java.util.List;
import java.util.Optional;

/** The clients of a simulation. */
public record WorkloadSpec(List<ProducerSpec> producers, List<ConsumerSpec> consumers) {
    /** Returns the producer with this name, which is also its client id. */
    public Optional<ProducerSpec> producer(String name) {
        return producers.stream().filter(producer -> producer.name().equals(name)).findFirst();
    }

    /** Returns the topics that have a producer. */
    public List<String> producedTopics() {
        return producers.stream().flatMap(producer -> producer.topics().stream()).distinct().toList();
    }

    public Optional<ConsumerSpec> consumer(String name) {
        return consumers.stream().filter(consumer -> consumer.name().equals(name)).findFirst();
    }
}
