// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.relay;

import io.walbridge.proto.v1.SessionRequest;
import io.walbridge.proto.v1.SessionResponse;

import java.time.Duration;
import java.util.function.LongSupplier;

/** Withholds records for 150 ms, like the daemon with zonal buckets. */
final class FakeStorage implements Storage {
    final SessionResponse.Builder pacing = SessionResponse.newBuilder().setWithholdMillis(150);
    LongSupplier heartbeat = System::nanoTime;
    Duration fetchTimeout = Duration.ofMillis(500);
    Failure failure;

    @Override
    public void report(SessionRequest state) {}

    @Override
    public SessionResponse pacing() {
        return pacing.build();
    }

    @Override
    public Duration fetchTimeout(long bytes) {
        return fetchTimeout;
    }

    @Override
    public Failure failure() {
        return failure;
    }

    @Override
    public long lastHeartbeat() {
        return heartbeat.getAsLong();
    }

    @Override
    public void markHeartbeatMissed() {
        failure = Failure.unavailable("silent");
    }

    @Override
    public void close() {}
}
