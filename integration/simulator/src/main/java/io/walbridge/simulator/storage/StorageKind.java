// SPDX-License-Identifier: Apache-2.0
package io.walbridge.simulator.storage;

import java.time.Duration;

/** A storage manager and its bucket class. The timing of the daemon and of the buckets comes from the {@link DaemonConstants}. */
public enum StorageKind {
    /** The daemon with S3 Express. */
    EXPRESS("zonal"),
    /** The daemon with a regional bucket. */
    REGIONAL("regional"),
    /** A storage manager with only the KIP's interface, on S3 Express. The agent chooses the pace and the timeouts. */
    THIRD_PARTY("zonal");

    private static final Duration THIRD_PARTY_TIMEOUT = Duration.ofMillis(450);

    final Latency write;
    final Latency read;
    private final String bucketClass;

    StorageKind(String bucketClass) {
        this.bucketClass = bucketClass;
        write = Latency.of(bucketClass + ".write");
        read = Latency.of(bucketClass + ".read");
    }

    /** Returns one of the daemon's constants for this class of buckets. */
    public Duration duration(String key) {
        return DaemonConstants.duration(bucketClass + "." + key);
    }

    /** Returns one of the daemon's constants for this class of buckets. */
    int bytes(String key) {
        return DaemonConstants.bytes(bucketClass + "." + key);
    }

    public boolean hasDaemon() {
        return this != THIRD_PARTY;
    }

    /** Returns the median latency that the relay may add. */
    public Duration latencyTarget() {
        return duration("latency.target");
    }

    /** Returns after how long a small read or write is abandoned. */
    public Duration requestTimeout() {
        return hasDaemon() ? duration("timeout") : THIRD_PARTY_TIMEOUT;
    }

    /** Returns for how long a leader withholds records that are not stored yet. */
    public Duration withholdingLimit() {
        return hasDaemon() ? duration("withhold") : THIRD_PARTY_TIMEOUT;
    }

    /** Returns the value of remote.log.wal.storage.manager.class.name. */
    public String managerClass() {
        return (hasDaemon() ? DaemonStorageManager.class : SimulatedStorageManager.class).getName();
    }
}
