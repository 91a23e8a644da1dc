// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.relay;

import io.walbridge.proto.v1.AgentResponse;
import io.walbridge.proto.v1.SessionRequest;
import io.walbridge.proto.v1.SessionResponse;

import java.time.Duration;

/** A storage manager other than the shim. Its prices and latencies are unknown, so the pace is fixed. */
final class ThirdPartyStorage implements Storage {
    private static final Duration TIMEOUT = Duration.ofMillis(450);
    private static final SessionResponse PACING = SessionResponse.newBuilder().setUploadIntervalMicros(10_000)
            .setObjectBytes(1 << 20).setWithholdMillis((int) TIMEOUT.toMillis()).build();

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
    public String failure() {
        return null;
    }

    @Override
    public long lastHeartbeat() {
        return System.nanoTime();
    }

    @Override
    public void markSilent() {}

    @Override
    public AgentResponse status() {
        return AgentResponse.newBuilder().setError("it uses a third-party storage manager, which has no status").build();
    }

    @Override
    public void close() {}
}
