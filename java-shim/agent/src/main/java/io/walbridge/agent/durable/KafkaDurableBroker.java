// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.durable;

import io.walbridge.agent.broker.DynamicConfig;
import io.walbridge.agent.broker.KafkaBroker;
import io.walbridge.agent.broker.KafkaLeaderPartition;
import io.walbridge.agent.broker.LeaderPartition;

/** Implements {@link DurableBroker} with {@link DurableAcks}. */
final class KafkaDurableBroker implements DurableBroker {
    private final KafkaBroker broker;
    private final DynamicConfig config;
    private final DurableAcks acks;
    /** The topic patterns at the last call of {@link #topicsVersion}. Each change of the configuration creates a new list. */
    private Object seenPatterns;
    private long topicsVersion;

    KafkaDurableBroker(KafkaBroker broker, DynamicConfig config, DurableAcks acks) {
        this.broker = broker;
        this.config = config;
        this.acks = acks;
    }

    @Override
    public KafkaDurableLog logOf(LeaderPartition leader) {
        return new KafkaDurableLog((KafkaLeaderPartition) leader, acks);
    }

    @Override
    public synchronized long topicsVersion() {
        Object patterns = acks.topicPatterns();
        if (patterns != seenPatterns) {
            seenPatterns = patterns;
            topicsVersion++;
        }
        return topicsVersion;
    }

    @Override
    public void onBackupStarting() {
        acks.setUploading(true);
    }

    @Override
    public void onBackupNotRunning() {
        acks.setUploading(false);
        config.properties(); // This waits for a reconfiguration in progress, which may deselect topics.
        for (LeaderPartition leader : broker.leaderPartitions()) {
            logOf(leader).release();
        }
    }

    @Override
    public int blockedPartitionCount() {
        return (int) broker.leaderPartitions().stream().map(this::logOf).filter(KafkaDurableLog::isBlocked).count();
    }

    @Override
    public void setBackpressure(Backpressure level) {
        acks.setBackpressure(level);
    }
}
