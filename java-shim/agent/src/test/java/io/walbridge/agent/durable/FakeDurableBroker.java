// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.durable;

import io.walbridge.agent.broker.FakeBroker;
import io.walbridge.agent.broker.FakeBroker.FakeLeader;
import io.walbridge.agent.broker.FakeBroker.FakePartition;
import io.walbridge.agent.broker.LeaderPartition;

import java.nio.ByteBuffer;
import java.nio.file.Path;
import java.util.List;
import java.util.NavigableMap;
import java.util.Optional;
import java.util.TreeMap;

/** Implements durable acks for the partitions of a {@link FakeBroker}. */
final class FakeDurableBroker implements DurableBroker {
    volatile boolean uploading;
    volatile Backpressure backpressure = Backpressure.NONE;

    private final FakeBroker broker;

    FakeDurableBroker(FakeBroker broker) {
        this.broker = broker;
    }

    @Override
    public DurableLog logOf(LeaderPartition leader) {
        return new FakeLog(((FakeLeader) leader).partition(), leader.leaderEpoch());
    }

    @Override
    public long topicsVersion() {
        return 0;
    }

    @Override
    public void onBackupStarting() {
        uploading = true;
    }

    @Override
    public void onBackupNotRunning() {
        uploading = false;
        broker.leaderPartitions().forEach(leader -> logOf(leader).release());
    }

    @Override
    public int blockedPartitionCount() {
        return 0;
    }

    @Override
    public void setBackpressure(Backpressure level) {
        backpressure = level;
    }

    private record FakeLog(FakePartition partition, int leaderEpoch) implements DurableLog {
        @Override
        public boolean requiresDurableAcks() {
            return partition.requiresDurableAcks;
        }

        @Override
        public boolean isRefused() {
            return false;
        }

        @Override
        public void markDurable(long offset) {
            partition.acknowledge(offset);
        }

        @Override
        public void release() {
            partition.releaseAcks();
        }

        @Override
        public boolean needsRecovery() {
            return partition.needsRecovery;
        }

        @Override
        public RecoveryGoal markRecovering() {
            return partition.requiresDurableAcks ? RecoveryGoal.GUARD : RecoveryGoal.RELEASE;
        }

        @Override
        public void markRecovered() {
            partition.needsRecovery = false;
        }

        @Override
        public void markReleased() {
            markRecovered();
        }

        @Override
        public List<Integer> staleReplicas() {
            return List.of();
        }

        @Override
        public boolean isLossAccepted() {
            return partition.lossAccepted;
        }

        @Override
        public NavigableMap<Long, Long> gaps() {
            return new TreeMap<>();
        }

        @Override
        public Optional<Path> saveSegments(long offset) {
            return Optional.empty();
        }

        @Override
        public void truncateTo(long offset) {
            partition.truncateTo(offset);
        }

        @Override
        public void restartAt(long offset) {
            partition.truncateTo(offset);
        }

        @Override
        public void append(ByteBuffer batches) {
            partition.appendAsFollower(batches);
        }

        @Override
        public void beginEpoch() {
            partition.beginEpoch(leaderEpoch);
        }
    }
}
