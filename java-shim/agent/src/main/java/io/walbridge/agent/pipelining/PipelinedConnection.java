// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.pipelining;

import java.time.Duration;
import java.util.ArrayDeque;
import java.util.Deque;
import java.util.List;
import java.util.Objects;

/**
 * Decides when a client connection may be read, and orders its responses. It replaces KafkaChannel's mute state
 * machine, which allows one pending request. Requests and responses are opaque and compared by identity. Times are
 * values of System.nanoTime. Not thread-safe.
 */
final class PipelinedConnection {
    /** Reading stops at either limit, so the last request may exceed the byte limit. */
    static final int MAX_REQUESTS = 64;
    static final int MAX_BYTES = 4 << 20;
    /**
     * How long a connection is not pipelined after a quota violation. Kafka charges a request when it responds, so a
     * full pipeline would overshoot the quota each time, and multiply the throttle time.
     */
    static final Duration THROTTLE_COOLDOWN = Duration.ofMinutes(1);

    enum Kind {
        /** A non-transactional acks=all produce request that includes a relayed topic. */
        RELAYED_PRODUCE,
        /** The same with only direct topics. It is pipelined only behind a relayed one. */
        DIRECT_PRODUCE,
        /** Any other request. The next one is read after its response, as in stock Kafka. */
        OTHER
    }

    private static final class Pending {
        Object request;
        Kind kind;
        int bytes;
        boolean appended;
        Object heldResponse;
    }

    private final Deque<Pending> pending = new ArrayDeque<>();
    private long pendingBytes;
    private int throttles;
    private long cooldownEnd;

    PipelinedConnection(long now) {
        cooldownEnd = now;
    }

    /** Adds a request. If this returns true, the caller reports its append with {@link #appended}. */
    boolean received(Object request, Kind kind, int bytes, long now) {
        Pending added = new Pending();
        added.request = request;
        added.kind = kind;
        added.bytes = bytes;
        pending.add(added);
        pendingBytes += bytes;
        return kind != Kind.OTHER && !isThrottled(now)
                && pending.stream().anyMatch(p -> p.kind == Kind.RELAYED_PRODUCE);
    }

    /** The request is in the leader's log, or has failed. Its response may already have been sent. */
    void appended(Object request) {
        Pending last = pending.peekLast();
        if (last != null && last.request == request) {
            last.appended = true;
        }
    }

    boolean mayRead() {
        return throttles == 0 && (pending.isEmpty()
                || pending.getLast().appended && pending.size() < MAX_REQUESTS && pendingBytes < MAX_BYTES);
    }

    /** Holds the response and returns true if an earlier one has not been sent yet. */
    boolean hold(Object request, Object response) {
        for (Pending p : pending) {
            if (p.request == request) {
                p.heldResponse = p == pending.getFirst() ? null : response;
                return p.heldResponse != null;
            }
        }
        return false;
    }

    /** Removes the oldest request. Returns the next response if it was held, or else null. */
    Object responseSent() {
        pendingBytes -= pending.remove().bytes;
        Pending next = pending.peek();
        if (next == null) {
            return null;
        }
        Object response = next.heldResponse;
        next.heldResponse = null;
        return response;
    }

    void throttleStarted() {
        throttles++;
    }

    void throttleEnded(long now) {
        throttles--;
        cooldownEnd = now + THROTTLE_COOLDOWN.toNanos();
    }

    private boolean isThrottled(long now) {
        return throttles > 0 || now - cooldownEnd < 0;
    }

    int pendingRequests() {
        return pending.size();
    }

    List<Object> heldResponses() {
        return pending.stream().map(p -> p.heldResponse).filter(Objects::nonNull).toList();
    }

    /** Whether Kafka's own state machine can take over. */
    boolean isIdle(long now, boolean pipeliningEnabled) {
        return pending.isEmpty() && (pipeliningEnabled ? !isThrottled(now) : throttles == 0);
    }
}
