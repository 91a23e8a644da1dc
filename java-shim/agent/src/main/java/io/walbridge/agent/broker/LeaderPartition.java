// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.broker;

import org.apache.kafka.common.TopicIdPartition;
import org.apache.kafka.common.Uuid;

import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.file.Path;
import java.util.List;
import java.util.NavigableMap;
import java.util.Optional;

/**
 * A partition that this broker leads, bound to one leader epoch and one log. Instances are equal if all three match.
 * Thread-safe.
 *
 * <p>A thread that reads or modifies the log must never be interrupted: that would close the segment's file channel.
 */
public interface LeaderPartition {
    /** What follows a recovery. */
    enum RecoveryGoal {
        /** Durable acks. */
        GUARD,
        /** Kafka's own acks, once the buckets record that durable acks have ended. */
        RELEASE,
        /** The same, for an empty log that may never have had durable acks. */
        RELEASE_IF_CLAIMED
    }

    TopicIdPartition id();

    int leaderEpoch();

    /**
     * Whether this broker is still the leader in this epoch. If so, the log has not been truncated, and bytes read
     * before this call are valid.
     */
    boolean isStillLeader();

    long logStartOffset();

    long logEndOffset();

    long highWatermark();

    /**
     * The first offset that the WAL must retain: the log start, or the first offset not in tiered storage (KIP-405).
     */
    long firstRequiredOffset();

    /** The size of the log from offset to its end, or of the whole log if it starts later. */
    long bytesFrom(long offset);

    /** Whether another replica is assigned, in the ISR or not. */
    boolean isReplicated();

    /** Whether the ISR contains a follower. */
    boolean hasReplicaInSync();

    /**
     * Copies up to maxBytes, but at least one complete batch, starting with the batch that contains offset. The last
     * batch may be partial. A read stops at the end of its segment, and the result is empty at the log end.
     *
     * @throws org.apache.kafka.common.errors.OffsetOutOfRangeException if offset is not in the log
     */
    ByteBuffer read(long offset, int maxBytes) throws IOException;

    /**
     * Caps the high watermark at offset, below which all records are durable, and completes delayed requests. Has no
     * effect without durable acks.
     */
    void markDurable(long offset);

    /**
     * Ends durable acks, unless the log requires them or needs recovery. The only copy of a log then needs recovery;
     * any other gets Kafka's own acks at once. May flush the log.
     */
    void releaseAcks();

    /** Restores Kafka's own acks after a recovery whose goal was a release. Flushes the log. */
    void markReleased();

    /** Whether producers are rejected, because the log requires durable acks and uses tiered storage. */
    boolean isRefused();

    /**
     * The other replicas that may have led the partition, if none of them is in the ISR, as during a failover. Requires
     * durable acks.
     */
    List<Integer> staleReplicas();

    /** Whether durable acks are configured for the topic, and it has RF=1 before or after any ongoing reassignment. */
    boolean requiresDurableAcks();

    /**
     * Whether the log may lack acknowledged records that the WAL has. If so, it rejects clients until
     * {@link #markRecovered}.
     */
    boolean needsRecovery();

    /** Keeps the log closed until it is recovered, even if its configuration or replicas change. Syncs a file. */
    RecoveryGoal markRecovering();

    /** Records that the log was reconciled with the WAL. This holds for this leader epoch. */
    void markRecovered();

    /** Whether an operator has allowed the recovery in this leader epoch to lose committed records. */
    boolean isLossAccepted();

    /** The offsets that are missing between segments, from start to exclusive end. */
    NavigableMap<Long, Long> gaps();

    /** Saves the segments with the records from offset on. Returns their directory, or empty if there are none. */
    Optional<Path> saveSegments(long offset);

    /**
     * Fails the waiting produce requests. Then truncates the log to offset, or deletes it and starts it there if restart
     * is set. Like the next two methods, it throws unless this leader's log is under recovery.
     */
    void truncate(long offset, boolean restart);

    /** Appends batches with their original offsets and leader epochs. Call it between truncate and beginEpoch. */
    void append(ByteBuffer batches);

    /** Starts the current leader epoch at the log end offset, unless it has records. */
    void beginEpoch();

    /** Lets the delayed fetches of the partition complete, on this thread. */
    void completeDelayedRequests();

    /** Adds an append listener, which runs on the appending thread. */
    void onAppend(Runnable listener);

    void removeOnAppend(Runnable listener);

    /** The start offset of every leader epoch of the log. May be empty once {@link #isStillLeader} is false. */
    NavigableMap<Integer, Long> epochHistory();

    /** The id of the log directory that holds the log. */
    Uuid logDirId();

    int segmentBytes();

    boolean isCompacted();
}
