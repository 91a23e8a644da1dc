// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.groups;

import org.apache.kafka.common.Uuid;

import java.util.List;
import java.util.Map;

/** The local broker's group coordinator. Each method throws a RuntimeException if the coordinator returns an error, or is silent. */
public interface GroupCoordinator {
    /** The topic whose partitions' leaders coordinate the groups. */
    String OFFSETS_TOPIC = "__consumer_offsets";

    /** A share group, or any group that can commit offsets. */
    record Group(String name, boolean isShare) {}

    /** A group's position in a partition. The offset and the leader epoch are -1 if there is none. */
    record Offset(int partition, long offset, int leaderEpoch, String metadata) {}

    /** @param hasError whether the coordinator has returned an error for any of the partitions */
    record TopicOffsets(Uuid topicId, List<Offset> offsets, boolean hasError) {}

    /** Returns a group's partition of {@link #OFFSETS_TOPIC}. */
    int partitionFor(String group);

    /** Lists the groups. It omits those of a partition that has failed to load, without an error. */
    List<Group> listGroups() throws InterruptedException;

    /**
     * Returns a group's offsets, without those of open transactions. A group that does not exist has none.
     *
     * @param topics the ids of the wanted topics, by their names
     */
    List<TopicOffsets> offsets(Group group, Map<String, Uuid> topics) throws InterruptedException;
}
