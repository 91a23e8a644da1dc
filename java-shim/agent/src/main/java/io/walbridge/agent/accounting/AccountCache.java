// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.accounting;

import io.walbridge.proto.v1.AgentResponse;
import io.walbridge.proto.v1.TrafficAccount;

import java.util.concurrent.TimeUnit;
import java.util.function.LongSupplier;
import java.util.function.Supplier;

/**
 * Holds the serialized response to a query for the account. Building it can take 50 ms, and Kafka has already charged
 * the request's quota when the agent sees it. So request threads only share the bytes, and the accounting's thread builds
 * them on demand, at most once a second.
 */
final class AccountCache {
    private static final long LIFETIME_NANOS = TimeUnit.SECONDS.toNanos(1);
    private static final byte[] PENDING = AgentResponse.newBuilder().setPending(true).build().toByteArray();

    private record Response(byte[] bytes, long builtAt) {}

    private final Supplier<TrafficAccount> account;
    private final Runnable wakeBuilder;
    private final LongSupplier nanoClock;
    private volatile Response response;
    private volatile boolean isRequested;

    /** @param wakeBuilder makes another thread call {@link #refresh} */
    AccountCache(Supplier<TrafficAccount> account, Runnable wakeBuilder, LongSupplier nanoClock) {
        this.account = account;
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

    /** Releases an expired response, and builds a new one if a query is waiting for it. For one thread. */
    void refresh() {
        if (isFresh(response)) {
            return;
        }
        response = null;
        if (isRequested) {
            byte[] bytes = AgentResponse.newBuilder().setAccount(account.get()).build().toByteArray();
            isRequested = false;
            response = new Response(bytes, nanoClock.getAsLong());
        }
    }

    private boolean isFresh(Response candidate) {
        return candidate != null && nanoClock.getAsLong() - candidate.builtAt < LIFETIME_NANOS;
    }
}
