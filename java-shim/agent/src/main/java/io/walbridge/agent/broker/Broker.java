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

    /** Whether a broker of the cluster ran the agent with durable acks when it last registered. */
    boolean supportsDurableAcks(int brokerId);

    /** The log directories, by their ids. */
    Map<Uuid, Path> logDirectories();

    /** Whether acks=all requests wait for {@link LeaderPartition#markDurable}. */
    boolean hasDurableAcks();

    /** Sets whether the upload is running. While it is not, partitions that require durable acks reject records. */
    void setUploading(boolean running);

    /**
     * The number of leader partitions that reject records, pending recovery or because durable acks are unavailable.
     */
    int blockedPartitions();

    /** Which produce requests are rejected on partitions with durable acks. */
    enum Backpressure { NONE, REJECT_ACKS_ALL, REJECT_ALL }

    /** Rejects these requests with a retriable error. Has no effect without durable acks. */
    void setBackpressure(Backpressure level);

    long freeBytes(Uuid logDirectory);

    /** Wraps batches in Kafka's Records, typed as Object because the class moved in Kafka 4.3. */
    Object records(ByteBuffer batches);
}
