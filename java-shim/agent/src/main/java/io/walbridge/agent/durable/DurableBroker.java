// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.durable;

import io.walbridge.agent.broker.LeaderPartition;

/** The operations of durable acks on the whole broker, as the backup side of this package needs them. Thread-safe. */
interface DurableBroker {
    /** Which produce requests the partitions with durable acks reject. */
    enum Backpressure { NONE, REJECT_ACKS_ALL, REJECT_ALL }

    /** Returns the log of a leader partition of this broker. */
    DurableLog logOf(LeaderPartition leader);

    /** Returns a number that increases whenever the topics with durable acks may have changed. */
    long topicsVersion();

    /** Lets the recovered logs accept records, and ends any backpressure. */
    void onBackupStarting();

    /**
     * Makes the logs that require durable acks reject records, so that their producers get a retriable error instead of a
     * timeout. It also {@link DurableLog#release releases} the logs that no longer require them.
     */
    void onBackupNotRunning();

    /** Returns the number of leader partitions that reject all records. */
    int blockedPartitionCount();

    /** Sets the produce requests that are rejected with a retriable error. */
    void setBackpressure(Backpressure level);
}
