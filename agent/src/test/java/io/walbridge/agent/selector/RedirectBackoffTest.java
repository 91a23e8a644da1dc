// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.selector;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertTrue;

import org.junit.jupiter.api.Test;

class RedirectBackoffTest {
    private static final long MS = 1_000_000;
    private static final long SECOND = 1_000 * MS;

    @Test
    void aConsumerWithoutARackIsServedBeforeItIsRedirected() {
        RedirectBackoff backoff = new RedirectBackoff(false, 0);
        assertFalse(backoff.onFetch(0, true, 999 * MS));
        assertTrue(backoff.onFetch(5, true, SECOND));
    }

    @Test
    void aConsumerThatIgnoresRedirectsGetsFewOfThem() {
        RedirectBackoff backoff = new RedirectBackoff(false, 0);
        int redirects = 0;
        long offset = 0;
        for (long now = 0; now < 3_600 * SECOND; now += 10 * MS) {
            if (backoff.onFetch(offset, true, now)) {
                backoff.onRedirect(offset, now);
                redirects++;
            } else {
                offset++;
            }
        }
        // There are nine while the hold doubles to five minutes, and then one in each five minutes.
        assertEquals(19, redirects);
        assertTrue(backoff.ignoresRedirects());
    }

    /** kafka-python 3 forgets its replica after each response. */
    @Test
    void aConsumerWithARackIsAlwaysRedirectedWhileItMakesProgress() {
        RedirectBackoff backoff = new RedirectBackoff(true, 0);
        for (int round = 0; round < 1_000; round++) {
            assertTrue(backoff.onFetch(round / 2, true, round * 10 * MS));
            backoff.onRedirect(round / 2, round * 10 * MS);
        }
        assertFalse(backoff.ignoresRedirects());
    }

    @Test
    void aConsumerWithARackIsAlwaysRedirectedOnAnIdlePartition() {
        RedirectBackoff backoff = new RedirectBackoff(true, 0);
        for (long now = 0; now < 60 * SECOND; now += 500 * MS) {
            assertTrue(backoff.onFetch(7, false, now));
            backoff.onRedirect(7, now);
        }
    }

    @Test
    void aConsumerWithARackStarvesForAtMostASecond() {
        RedirectBackoff backoff = new RedirectBackoff(true, 0);
        for (long now = 0; now < SECOND; now += 10 * MS) {
            assertTrue(backoff.onFetch(7, true, now));
            backoff.onRedirect(7, now);
        }
        assertFalse(backoff.onFetch(7, true, SECOND));
    }

    @Test
    void anUnreachableFollowerCostsATenthOfTheTime() {
        RedirectBackoff backoff = new RedirectBackoff(false, 0);
        assertTrue(backoff.onFetch(7, false, SECOND)); // The consumer has caught up.
        backoff.onRedirect(7, SECOND);
        assertFalse(backoff.onFetch(7, true, 11 * SECOND));
        assertFalse(backoff.onFetch(8, true, 110 * SECOND));
        assertTrue(backoff.onFetch(9, true, 111 * SECOND));
    }

    @Test
    void anExpiredLeaseIsNotAFailure() {
        RedirectBackoff backoff = new RedirectBackoff(false, 0);
        for (int lease = 1; lease <= 5; lease++) {
            long now = lease * 10 * SECOND;
            backoff.onRedirect(lease, now);
            assertFalse(backoff.onFetch(lease + 1, true, now + 5 * SECOND));
            assertTrue(backoff.onFetch(lease + 1, true, now + 6 * SECOND));
        }
        assertFalse(backoff.ignoresRedirects());
    }
}
