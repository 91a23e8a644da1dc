// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.relay;

import io.walbridge.proto.v1.AgentResponse;
import io.walbridge.proto.v1.SessionRequest;
import io.walbridge.proto.v1.SessionResponse;

import java.time.Duration;

/**
 * What the relay needs to know about the storage manager beyond the KIP's interface: at what pace to upload, and
 * whether it is alive. Thread-safe, and no method blocks.
 */
interface Storage extends AutoCloseable {
    /** A copy or a fetch is abandoned once it has seen no heartbeat for this long. */
    Duration HEARTBEAT_TIMEOUT = Duration.ofMillis(300);

    /** Reports the broker's state. One thread calls it, at least once a second. */
    void report(SessionRequest state);

    /** Returns the current sizes and intervals. */
    SessionResponse pacing();

    /** The deadline of one fetch of this many bytes. */
    Duration fetchTimeout(long bytes);

    /** Returns why it cannot serve fetches, or null if it can. */
    String failure();

    /** When it was last known to be alive, in units of System.nanoTime. */
    long lastHeartbeat();

    /** Makes it unavailable until its next heartbeat. */
    void markSilent();

    /** Returns the response to {@code walbridge status --cluster}. */
    AgentResponse status();

    @Override
    void close();
}
