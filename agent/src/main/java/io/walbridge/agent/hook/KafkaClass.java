// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.hook;

import java.util.ArrayList;
import java.util.List;

/**
 * A class of Kafka, with each of the names that it has in the supported versions. The first name that exists applies.
 *
 * @param names binary names, such as {@code kafka.network.RequestChannel$Request}
 */
public record KafkaClass(List<String> names) {
    public static KafkaClass named(String name) {
        return new KafkaClass(List.of(name));
    }

    /** Returns this class with a further name, which applies if none of the earlier names exists. */
    public KafkaClass or(String name) {
        List<String> all = new ArrayList<>(names);
        all.add(name);
        return new KafkaClass(List.copyOf(all));
    }

    /** Returns a method or a field of this class. The JVM's name for a constructor is {@code <init>}. */
    public KafkaMember member(String name) {
        return new KafkaMember(this, List.of(name));
    }
}
