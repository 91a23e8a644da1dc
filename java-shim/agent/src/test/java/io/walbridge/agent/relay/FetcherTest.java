// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.relay;

import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertTrue;

import org.junit.jupiter.api.Test;

import java.net.InetSocketAddress;
import java.time.Duration;

class FetcherTest {
    private final Fetcher fetcher = new Fetcher(2, true, new LongPoll(0));
    private long now = -Duration.ofSeconds(2).toNanos(); // System.nanoTime may be negative, and pass zero.

    @Test
    void onlyARequestThroughTheDaemonCanBeOverdue() {
        Duration timeout = Relay.progressTimeout(30_000, 500);
        fetcher.connectsToDaemon(9);
        fetcher.requestSent(now);
        pass(Duration.ofMillis(2499));
        assertFalse(fetcher.isOverdue(timeout, now));
        pass(Duration.ofMillis(1));
        assertTrue(fetcher.isOverdue(timeout, now));
        fetcher.connectsDirectly();
        assertFalse(fetcher.isOverdue(timeout, now));
        fetcher.connectsToDaemon(9);
        fetcher.requestCompleted();
        assertFalse(fetcher.isOverdue(timeout, now));
    }

    /** Connections to the daemon are plaintext. */
    @Test
    void daemonConnectionRequiresLoopbackAndTheAnnouncedPort() {
        InetSocketAddress daemon = new InetSocketAddress("127.0.0.1", 40000);
        assertFalse(fetcher.endsAtDaemon(daemon));
        fetcher.connectsToDaemon(40000);
        assertTrue(fetcher.endsAtDaemon(daemon));
        assertFalse(fetcher.endsAtDaemon(new InetSocketAddress("127.0.0.1", 9092)));
        assertFalse(fetcher.endsAtDaemon(new InetSocketAddress("192.0.2.1", 40000)));
        fetcher.connectsDirectly();
        assertFalse(fetcher.endsAtDaemon(daemon));
    }

    @Test
    void allowsOneImmediateRetryPerSecond() {
        assertTrue(fetcher.excuses(now));
        pass(Fetcher.BETWEEN_EXCUSES.minusNanos(1));
        assertFalse(fetcher.excuses(now));
        pass(Duration.ofNanos(1));
        assertTrue(fetcher.excuses(now));
        assertFalse(fetcher.excuses(now));
    }

    private void pass(Duration time) {
        now += time.toNanos();
    }
}
