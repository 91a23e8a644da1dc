// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.broker;

import org.apache.kafka.common.Uuid;

import java.nio.ByteBuffer;
import java.nio.file.Path;
import java.util.List;
import java.util.Map;
import java.util.Set;

/** The upload's view of the broker. Thread-safe. */
public interface Broker {
    String clusterId();

    int id();

    /** broker.rack, or empty. */
    String rack();

    /** The KRaft epoch of this broker's registration; -1 before it has registered. */
    long epoch();

    /**
     * Whether this process has been unfenced at least once. Until then the broker may act on stale metadata, and may
     * not have applied its dynamic configuration.
     */
    boolean hasStarted();

    /** Increases whenever leadership or topic selection may have changed, but not when a log changes directory. */
    long leadershipVersion();

    /** Sets the single listener for possible leadership changes. It must not block. */
    void onLeadershipChange(Runnable listener);

    void removeOnLeadershipChange(Runnable listener);

    /** Returns the online partitions that this broker leads. */
    List<LeaderPartition> leaderPartitions();

    /** The same for some topics. */
    List<LeaderPartition> leaderPartitions(Set<Uuid> topics);

    /** The topics in the cluster metadata. */
    Set<Uuid> topicIds();

    /** The ids of the brokers that are not fenced. */
    List<Integer> liveBrokers();

    /** Whether a broker of the cluster listed a feature (KIP-584) when it last registered. */
    boolean supportsFeature(int brokerId, String feature);

    /** The log directories, by their ids. */
    Map<Uuid, Path> logDirectories();

    /** Returns the usable space of a log directory, or Long.MAX_VALUE if the directory is unknown. */
    long freeBytes(Uuid logDirectory);

    /** Wraps batches in Kafka's Records, typed as Object because the class moved in Kafka 4.3. */
    Object records(ByteBuffer batches);
}
