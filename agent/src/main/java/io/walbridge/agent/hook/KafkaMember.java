// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.hook;

import java.util.ArrayList;
import java.util.List;

/**
 * A method or a field of Kafka, with each of the names that it has in the supported versions. Only the first name that exists
 * applies. A method that was renamed may keep its old name as a delegate, and its advice must not run twice.
 */
public record KafkaMember(KafkaClass owner, List<String> names) {
    /** Returns this member with a further name, which applies if none of the earlier names exists. */
    public KafkaMember or(String name) {
        List<String> all = new ArrayList<>(names);
        all.add(name);
        return new KafkaMember(owner, List.copyOf(all));
    }

    /**
     * Returns the name that applies to a class. If the class declares none of the names, it returns the first, because the member
     * may be inherited or an initializer.
     *
     * @param declaredNames the names of the class's own methods, or of its own fields
     */
    String nameAmong(List<String> declaredNames) {
        for (String name : names) {
            if (declaredNames.contains(name)) {
                return name;
            }
        }
        return names.get(0);
    }
}
