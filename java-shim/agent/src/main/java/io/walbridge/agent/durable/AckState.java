// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.durable;

/**
 * The state machine of durable acks for one log (ADR 31). All transitions are pure.
 *
 * <pre>
 * UNGUARDED &lt;--observe--&gt; RECOVERING --recovered--&gt; RECOVERED --uploaded--&gt; DURABLE
 * </pre>
 *
 * <p>The last two phases hold for one leader epoch, or until {@link #UNGUARDED} replaces them.
 *
 * @param limit the cap on the high watermark, a LogOffsetMetadata; null unless the phase is DURABLE
 */
record AckState(Phase phase, int leaderEpoch, Object limit) {
    static final AckState UNGUARDED = new AckState(Phase.UNGUARDED, -1, null);
    private static final AckState RECOVERING = new AckState(Phase.RECOVERING, -1, null);

    enum Phase {
        /** Kafka's own acks apply. */
        UNGUARDED,
        /** The log may lack acknowledged records, so it serves no client. */
        RECOVERING,
        /** The log serves clients, but its high watermark does not move. */
        RECOVERED,
        /** The high watermark follows the upload. */
        DURABLE
    }

    boolean isRecoveredIn(int epoch) {
        return leaderEpoch == epoch && (phase == Phase.RECOVERED || phase == Phase.DURABLE);
    }

    /**
     * Returns the state in the partition's current leader epoch. Nothing but a recovery in that epoch opens a guarded
     * log: not its content, its epoch or an earlier observation, which may have used stale metadata.
     *
     * @param guarded whether the log requires durable acks, or may lack records from when it did
     */
    AckState observe(int epoch, boolean guarded) {
        if (isRecoveredIn(epoch)) {
            return this;
        }
        return guarded ? RECOVERING : UNGUARDED;
    }

    /** The earlier leaders are fenced, and the log matches the WAL. */
    AckState recovered(int epoch) {
        return epoch < leaderEpoch || isRecoveredIn(epoch) ? this : new AckState(Phase.RECOVERED, epoch, null);
    }

    /** The upload of this epoch has stored all unacknowledged records below the limit. */
    AckState uploaded(int epoch, Object newLimit) {
        return isRecoveredIn(epoch) ? new AckState(Phase.DURABLE, epoch, newLimit) : this;
    }
}
