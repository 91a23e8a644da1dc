// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.relay;

import io.walbridge.proto.v1.SessionRequest;
import io.walbridge.proto.v1.SessionResponse;

import java.time.Duration;

/**
 * The {@link Storage} of a storage manager other than the shim. Its prices and latencies are unknown, so the pace is fixed. It has
 * no heartbeats, so it always counts as alive, and only timeouts detect its failures.
 */
final class ThirdPartyStorage implements Storage {
    /** Limits both how long a leader withholds records, and how long a follower waits for a fetch. */
    private static final Duration TIMEOUT = Duration.ofMillis(450);
    private static final SessionResponse PACING = SessionResponse.newBuilder()
            .setCopyIntervalMicros(10_000)
            .setObjectBytes(1 << 20)
            .setWithholdMillis((int) TIMEOUT.toMillis())
            .build();

    @Override
    public void report(SessionRequest state) {}

    @Override
    public SessionResponse pacing() {
        return PACING;
    }

    @Override
    public Duration fetchTimeout(long bytes) {
        return TIMEOUT;
    }

    @Override
    public Failure failure() {
        return null;
    }

    @Override
    public long lastHeartbeat() {
        return System.nanoTime();
    }

    @Override
    public void markHeartbeatMissed() {}

    @Override
    public void close() {}
}
