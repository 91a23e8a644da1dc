// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.broker;

import org.apache.kafka.common.TopicIdPartition;
import org.apache.kafka.common.Uuid;

import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.NavigableMap;

/**
 * A partition that this broker leads, bound to one leader epoch and one log. Instances are equal if all three match.
 * Thread-safe.
 *
 * <p>A thread that reads or modifies the log must never be interrupted: that would close the segment's file channel.
 */
public interface LeaderPartition {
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
