// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.relay;

import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertTrue;

import org.junit.jupiter.api.Test;

import java.net.InetSocketAddress;
import java.time.Duration;

class FetcherStateTest {
    private final FetcherState fetcher = new FetcherState(2, true, new LongPoll(0));
    private long now = -Duration.ofSeconds(2).toNanos(); // System.nanoTime may be negative, and pass zero.

    @Test
    void onlyARequestThroughTheDaemonCanBeOverdue() {
        Duration timeout = Relay.progressTimeout(30_000, 500);
        fetcher.markRelayed(9);
        fetcher.requestSent(now);
        advance(Duration.ofMillis(2499));
        assertFalse(fetcher.isOverdue(timeout, now));
        advance(Duration.ofMillis(1));
        assertTrue(fetcher.isOverdue(timeout, now));
        fetcher.markDirect();
        assertFalse(fetcher.isOverdue(timeout, now));
        fetcher.markRelayed(9);
        fetcher.requestCompleted();
        assertFalse(fetcher.isOverdue(timeout, now));
    }

    /** Connections to the daemon are plaintext. */
    @Test
    void daemonConnectionRequiresLoopbackAndTheAnnouncedPort() {
        InetSocketAddress daemon = new InetSocketAddress("127.0.0.1", 40000);
        assertFalse(fetcher.isDaemonConnection(daemon));
        fetcher.markRelayed(40000);
        assertTrue(fetcher.isDaemonConnection(daemon));
        assertFalse(fetcher.isDaemonConnection(new InetSocketAddress("127.0.0.1", 9092)));
        assertFalse(fetcher.isDaemonConnection(new InetSocketAddress("192.0.2.1", 40000)));
        fetcher.markDirect();
        assertFalse(fetcher.isDaemonConnection(daemon));
    }

    @Test
    void allowsOneImmediateRetryPerSecond() {
        assertTrue(fetcher.tryImmediateRetry(now));
        advance(FetcherState.IMMEDIATE_RETRY_INTERVAL.minusNanos(1));
        assertFalse(fetcher.tryImmediateRetry(now));
        advance(Duration.ofNanos(1));
        assertTrue(fetcher.tryImmediateRetry(now));
        assertFalse(fetcher.tryImmediateRetry(now));
    }

    private void advance(Duration time) {
        now += time.toNanos();
    }
}
