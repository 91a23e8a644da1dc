// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.backup;

import io.walbridge.agent.broker.Broker;
import io.walbridge.proto.frame.v1.Pin;
import io.walbridge.shim.ProtoMapping;
import org.apache.kafka.common.Uuid;

import java.util.HashMap;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.function.Predicate;

/** Lists the cluster's selected topics, so that the backup also shows those whose leaders store nothing. Not thread-safe. */
final class SelectedTopics {
    private final int limit;
    /** The topics of the last call, in the order in which they were found. */
    private final Map<Uuid, Pin> topics = new LinkedHashMap<>();

    SelectedTopics(int limit) {
        this.limit = limit;
    }

    /** Returns the topics that were found last, up to the limit. The others have had more time to store a pin. */
    List<Pin> read(Broker broker, Predicate<String> isSelected) {
        Map<Uuid, Pin> current = new HashMap<>();
        for (String name : broker.topicNames()) {
            Uuid id = isSelected.test(name) ? broker.topicId(name) : null;
            int partitionCount = id == null ? 0 : broker.partitionCount(id);
            if (partitionCount > 0) {
                current.put(id, Pin.newBuilder().setTopicId(ProtoMapping.bytes(id)).setTopic(name).setPartitionCount(partitionCount).build());
            }
        }
        topics.keySet().retainAll(current.keySet());
        topics.putAll(current);
        return topics.values().stream().skip(Math.max(0, topics.size() - limit)).toList();
    }
}
