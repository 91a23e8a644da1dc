// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.relay;

import io.walbridge.agent.broker.LeaderPartition;
import org.apache.kafka.server.log.remote.storage.RemoteWalLogSegmentMetadata;

import java.time.Duration;
import java.util.List;
import java.util.Map;

/** Paces the relay's upload and receives its results. No method may block. */
interface RelayIndex {
    /**
     * The outcome for the offsets from {@code from} to {@code to}, exclusive.
     *
     * @param size the bytes of their record batches
     * @param segments their stored copy, by the id of each reader; empty unless they are stored
     * @param inlineReason why they are not stored: a RelayCause.reason, or null if they had no {@link #readers}
     */
    record Result(LeaderPartition leader, long from, long to, int size,
            Map<Integer, RemoteWalLogSegmentMetadata> segments, String inlineReason) {}

    /** The minimum time from one upload to the next. */
    Duration interval();

    /** The preferred size of one copy, without repetitions. */
    int objectBytes();

    /** Whether a copy repeats each section for each of its readers. */
    boolean copiesPerReader();

    /** The upload of a partition starts at this offset. */
    void begin(LeaderPartition leader, long start);

    void end(LeaderPartition leader);

    /** Returns ascending ids of the replica fetchers that wait for a section that ends at this offset. */
    List<Integer> readers(LeaderPartition leader, long to);

    /** Receives the results of one copy. */
    void publish(List<Result> results);
}
