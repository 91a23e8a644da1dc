// SPDX-License-Identifier: Apache-2.0
package io.walbridge.simulator.workload;

import io.walbridge.simulator.cluster.Zone;

import java.time.Duration;

/**
 * A Java producer that writes to random partitions of one topic. With acks=all it is idempotent. In a compacted topic, it
 * inserts, updates and deletes keys.
 *
 * @param meanPause the time between two groups of records is random, up to twice this
 * @param maxGroupSize a group has from one to this many records
 * @param requestTimeout its request.timeout.ms
 */
public record ProducerSpec(String name, Zone zone, String topic, boolean isAcksAll, Style style, Duration meanPause,
        int maxGroupSize, int maxRecordBytes, Duration requestTimeout) {
    private static final Duration DEFAULT_REQUEST_TIMEOUT = Duration.ofSeconds(30);
    private static final Duration SHORT_REQUEST_TIMEOUT = Duration.ofSeconds(2);

    /** What a producer does after it has sent a group of records. */
    public enum Style {
        /** It continues without waiting for the acknowledgements. */
        PIPELINED,
        /** Like PIPELINED, but every pause has the mean length. */
        EVEN,
        /** It waits for the acknowledgements. */
        SYNCHRONOUS,
        /** It commits the group as a transaction, or sometimes aborts it. */
        TRANSACTIONAL
    }

    public ProducerSpec(String name, Zone zone, String topic, boolean isAcksAll, Style style, Duration meanPause, int maxGroupSize,
            int maxRecordBytes) {
        this(name, zone, topic, isAcksAll, style, meanPause, maxGroupSize, maxRecordBytes, DEFAULT_REQUEST_TIMEOUT);
    }

    /** Returns a producer that resumes soon after an unreachable leader has been replaced, so that consumers have records to miss. */
    public ProducerSpec withShortTimeout() {
        return new ProducerSpec(name, zone, topic, isAcksAll, style, meanPause, maxGroupSize, maxRecordBytes, SHORT_REQUEST_TIMEOUT);
    }
}
