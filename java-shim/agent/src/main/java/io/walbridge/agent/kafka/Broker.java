// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.kafka;

import org.apache.kafka.common.Uuid;

import java.nio.ByteBuffer;
import java.nio.file.Path;
import java.util.List;
import java.util.Map;

/** What the upload needs of the broker that it runs in. Thread-safe; nothing here waits for another thread. */
public interface Broker {
    String clusterId();

    int id();

    /** The KRaft epoch of this broker's registration; -1 before it has registered. */
    long epoch();

    /**
     * Whether this process has been unfenced at least once. Until then the broker may act on stale metadata, and may not have
     * applied its dynamic configuration.
     */
    boolean hasStarted();

    /** Grows whenever the led partitions or their selection may have changed, except when a log moves to another directory. */
    long leadershipVersion();

    /** Has listener called whenever leadership may have changed, on a thread that must not wait; there is one listener. */
    void onLeadershipChange(Runnable listener);

    /** Ends that, if listener is still the one. */
    void removeOnLeadershipChange(Runnable listener);

    /** The partitions that this broker leads now and whose log is online. */
    List<LedPartition> led();

    /** Whether the cluster's metadata has the topic, as far as this broker knows; true while it knows nothing. */
    boolean hasTopic(Uuid id);

    /** The configuration that is set on the topic, unparsed and without defaults. */
    Map<?, ?> topicConfig(String topic);

    /** The log directories, by their ids. */
    Map<Uuid, Path> logDirectories();

    /** Whether producers with acks=all wait for {@link LedPartition#stored}. */
    boolean hasDurableAcks();

    /** Sets whether the upload is running. While it is not, partitions that require durable acks reject records. */
    void setUploading(boolean running);

    /** The number of led partitions that reject records because they await recovery or durable acks are unavailable. */
    int blockedPartitions();

    /** Producers to partitions whose records wait for the store. */
    enum Refused { NONE, ACKS_ALL, ALL }

    /** Has these producers try again later. Does nothing without durable acks. */
    void refuse(Refused producers);

    /** What the disk of a log directory has room for. */
    long freeBytes(Uuid logDirectory);

    /** Record batches as this Kafka's own Records: its class moved between 4.2 and 4.3, so it has no name here. */
    Object records(ByteBuffer batches);
}
