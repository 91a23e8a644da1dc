// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.accounting;

import io.walbridge.proto.v1.AgentResponse;
import io.walbridge.proto.v1.TrafficLedger;

import java.util.concurrent.TimeUnit;
import java.util.function.LongSupplier;
import java.util.function.Supplier;

/**
 * Holds the serialized response to a query for the account. Thread-safe.
 *
 * <p>Building the response can take 50 ms. Kafka has already charged the request's quota when the agent sees the query, so a client
 * could occupy the request handlers for free. The handlers therefore only share the finished bytes. The accounting's thread builds
 * them on demand, and at most once a second.
 */
final class AccountCache {
    private static final long LIFETIME_NANOS = TimeUnit.SECONDS.toNanos(1);
    private static final byte[] PENDING = AgentResponse.newBuilder().setPending(true).build().toByteArray();

    private record Response(byte[] bytes, long builtAt) {}

    private final Supplier<TrafficLedger> buildAccount;
    private final Runnable wakeBuilder;
    private final LongSupplier nanoClock;
    /** The latest response, or null. */
    private volatile Response response;
    /** Whether a query has found no recent response since the latest response was built. */
    private volatile boolean isRequested;

    /** @param wakeBuilder makes another thread call {@link #refresh} */
    AccountCache(Supplier<TrafficLedger> buildAccount, Runnable wakeBuilder, LongSupplier nanoClock) {
        this.buildAccount = buildAccount;
        this.wakeBuilder = wakeBuilder;
        this.nanoClock = nanoClock;
    }

    /** Returns a serialized AgentResponse, which is pending unless a recent account exists. It does not block. */
    byte[] get() {
        Response current = response;
        if (isFresh(current)) {
            return current.bytes;
        }
        isRequested = true;
        wakeBuilder.run();
        return PENDING;
    }

    /** Releases an expired response, and builds a new response if a query is waiting for it. Only one thread may call it. */
    void refresh() {
        if (isFresh(response)) {
            return;
        }
        response = null;
        if (isRequested) {
            byte[] bytes = AgentResponse.newBuilder().setLedger(buildAccount.get()).build().toByteArray();
            isRequested = false;
            response = new Response(bytes, nanoClock.getAsLong());
        }
    }

    private boolean isFresh(Response candidate) {
        return candidate != null && nanoClock.getAsLong() - candidate.builtAt < LIFETIME_NANOS;
    }
}
