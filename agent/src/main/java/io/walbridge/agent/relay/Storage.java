// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.relay;

import io.walbridge.proto.v1.SessionRequest;
import io.walbridge.proto.v1.SessionResponse;

import java.time.Duration;

/**
 * What the relay needs to know about the storage manager beyond KIP-1176's interface: at what pace to upload, and whether the
 * storage manager is alive. {@link DaemonSession} gets both from the daemon, and {@link ThirdPartyStorage} has fixed values.
 * Thread-safe, and no method blocks.
 */
interface Storage extends AutoCloseable {
    /** The relay stops waiting for an upload or a fetch once the storage manager has sent no heartbeat for this long. */
    Duration HEARTBEAT_TIMEOUT = Duration.ofMillis(300);

    /** Reports the broker's state and traffic. Only the router's thread calls it, at least once a second. */
    void report(SessionRequest state);

    /** Returns the current sizes and intervals of uploads and fetches. */
    SessionResponse pacing();

    /** Returns how long a follower waits for one fetch of this many bytes. */
    Duration fetchTimeout(long bytes);

    /** Returns why the storage manager cannot serve fetches, or null if it can. */
    Failure failure();

    /** Returns when the storage manager was last known to be alive, as a value of System.nanoTime. */
    long lastHeartbeat();

    /** Treats the storage manager as unavailable until its next heartbeat. */
    void markHeartbeatMissed();

    @Override
    void close();

    /**
     * Why the storage manager cannot serve fetches.
     *
     * @param reason one of the {@link Reasons}
     * @param detail describes the failure to the operator
     */
    record Failure(String reason, String detail) {
        static Failure unavailable(String detail) {
            return new Failure(Reasons.NO_DAEMON, detail);
        }
    }
}
