// SPDX-License-Identifier: Apache-2.0
package io.walbridge.shim;

import io.grpc.CallOptions;
import io.grpc.Channel;
import io.grpc.ClientCall;
import io.grpc.Metadata;
import io.grpc.MethodDescriptor;
import io.grpc.Status;
import io.grpc.StatusException;

import java.time.Duration;
import java.util.ArrayDeque;
import java.util.Deque;
import java.util.concurrent.TimeUnit;

/**
 * A blocking gRPC call with flow control: {@link #send} waits for the transport, and at most {@link #PREFETCH}
 * responses are buffered. The call's deadline bounds every wait; if it has none, use {@link #next(Duration)}.
 *
 * <p>If the method type is unary or server-streaming, the call is <em>single-flush</em>: gRPC flushes all messages
 * together at the half-close. That saves a thread wakeup and a system call per message.
 *
 * <p>Only {@link #close} is thread-safe.
 */
final class BlockingCall<Q, R> implements AutoCloseable {

    /** One response being read and one in transit. */
    static final int PREFETCH = 2;

    private final ClientCall<Q, R> call;
    private final boolean singleFlush;
    private final Deque<R> replies = new ArrayDeque<>(PREFETCH);
    private Status end;
    private Metadata trailers;
    /** Whether the caller waits only for the call to complete, and need not be woken for each response. */
    private boolean awaitsEnd;

    /** @param timeout null for no deadline */
    BlockingCall(Channel channel, MethodDescriptor<Q, R> method, Duration timeout, Trace trace) {
        call = channel.newCall(method,
                timeout == null ? CallOptions.DEFAULT : CallOptions.DEFAULT.withDeadlineAfter(timeout));
        singleFlush = method.getType().clientSendsOneMessage();
        call.start(new Replies(), trace.headers());
        if (!singleFlush) {
            call.request(PREFETCH);
        }
    }

    /** Sends the only request and half-closes the call. */
    void sendAndHalfClose(Q message) {
        call.sendMessage(message);
        halfClose();
    }

    /**
     * Sends a message. Single-flush calls buffer it without flow control, so their messages must be small. Returns
     * false if the call has ended; {@link #next} then throws its error.
     */
    boolean send(Q message) throws InterruptedException {
        synchronized (this) {
            while (end == null && !singleFlush && !call.isReady()) { // Single-flush calls get no onReady.
                wait();
            }
            if (end != null) {
                return false;
            }
        }
        call.sendMessage(message);
        return true;
    }

    void halfClose() {
        call.halfClose();
        if (singleFlush) {
            call.request(PREFETCH);
        }
    }

    /** Returns the next reply, or null after the last one. */
    R next() throws InterruptedException, StatusException {
        R reply;
        boolean open;
        synchronized (this) {
            while (end == null && replies.isEmpty()) {
                wait();
            }
            reply = replies.poll();
            if (reply == null) {
                throwIfFailed();
                return null;
            }
            open = end == null;
        }
        if (open) {
            call.request(1);
        }
        return reply;
    }

    /** Like {@link #next()}, but fails with DEADLINE_EXCEEDED after the idle timeout. */
    R next(Duration idleTimeout) throws InterruptedException, StatusException {
        long deadline = System.nanoTime() + idleTimeout.toNanos();
        synchronized (this) {
            while (end == null && replies.isEmpty()) {
                long left = deadline - System.nanoTime();
                if (left <= 0) {
                    throw Status.DEADLINE_EXCEEDED.withDescription("no response for " + idleTimeout).asException();
                }
                TimeUnit.NANOSECONDS.timedWait(this, left);
            }
        }
        return next();
    }

    /** Waits for the call to succeed and returns its only response, or null. */
    synchronized R awaitResponse() throws InterruptedException, StatusException {
        awaitsEnd = true;
        while (end == null) {
            wait();
        }
        throwIfFailed();
        if (replies.size() > 1) {
            throw Status.INTERNAL.withDescription("more than one response").asException();
        }
        return replies.poll();
    }

    private void throwIfFailed() throws StatusException {
        if (!end.isOk()) {
            throw end.asException(trailers);
        }
    }

    /** Cancels the call if it is active, and discards buffered responses. */
    @Override
    public void close() {
        synchronized (this) {
            replies.clear();
            if (end != null) {
                return;
            }
        }
        call.cancel("closed by the caller", null);
    }

    private final class Replies extends ClientCall.Listener<R> {
        @Override
        public void onReady() {
            synchronized (BlockingCall.this) {
                BlockingCall.this.notifyAll();
            }
        }

        @Override
        public void onMessage(R reply) {
            synchronized (BlockingCall.this) {
                replies.add(reply);
                if (!awaitsEnd) {
                    BlockingCall.this.notifyAll();
                }
            }
        }

        @Override
        public void onClose(Status status, Metadata metadata) {
            synchronized (BlockingCall.this) {
                end = status;
                trailers = metadata;
                if (!status.isOk()) {
                    // Free the responses, because the caller may have abandoned the call.
                    replies.clear();
                }
                BlockingCall.this.notifyAll();
            }
        }
    }
}
