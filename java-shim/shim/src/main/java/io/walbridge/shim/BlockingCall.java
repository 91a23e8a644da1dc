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
 *
 * @param <Q> the type of the requests
 * @param <R> the type of the responses
 */
final class BlockingCall<Q, R> implements AutoCloseable {

    /** The number of responses that the daemon may send ahead: one that is being read, and one in transit. */
    private static final int PREFETCH = 2;

    private final ClientCall<Q, R> call;
    private final boolean isSingleFlush;

    // This object's lock guards the remaining fields, which gRPC's event loop changes.
    private final Deque<R> responses = new ArrayDeque<>(PREFETCH);
    /** Null while the call is active. */
    private Status closeStatus;
    private Metadata trailers;
    /** Whether the caller waits only for the call to complete, and need not be woken for each response. */
    private boolean awaitsClose;

    /**
     * Starts the call.
     *
     * @param timeout null for no deadline
     */
    BlockingCall(Channel channel, MethodDescriptor<Q, R> method, Duration timeout, Trace trace) {
        CallOptions options = timeout == null ? CallOptions.DEFAULT : CallOptions.DEFAULT.withDeadlineAfter(timeout);
        call = channel.newCall(method, options);
        isSingleFlush = method.getType().clientSendsOneMessage();
        call.start(new ResponseListener(), trace.headers());
        if (!isSingleFlush) {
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
            // A single-flush call must not wait, because gRPC never calls onReady for it.
            while (closeStatus == null && !isSingleFlush && !call.isReady()) {
                wait();
            }
            if (closeStatus != null) {
                return false;
            }
        }
        call.sendMessage(message);
        return true;
    }

    /** Ends the request stream. */
    void halfClose() {
        call.halfClose();
        if (isSingleFlush) {
            call.request(PREFETCH);
        }
    }

    /** Returns the next response, or null after the last one. */
    R next() throws InterruptedException, StatusException {
        R response;
        boolean isActive;
        synchronized (this) {
            while (closeStatus == null && responses.isEmpty()) {
                wait();
            }
            response = responses.poll();
            if (response == null) {
                throwIfFailed();
                return null;
            }
            isActive = closeStatus == null;
        }
        if (isActive) {
            call.request(1);
        }
        return response;
    }

    /** Like {@link #next()}, but fails with DEADLINE_EXCEEDED after the idle timeout. */
    R next(Duration idleTimeout) throws InterruptedException, StatusException {
        long deadline = System.nanoTime() + idleTimeout.toNanos();
        synchronized (this) {
            while (closeStatus == null && responses.isEmpty()) {
                long remainingNanos = deadline - System.nanoTime();
                if (remainingNanos <= 0) {
                    throw Status.DEADLINE_EXCEEDED.withDescription("no response for " + idleTimeout).asException();
                }
                TimeUnit.NANOSECONDS.timedWait(this, remainingNanos);
            }
        }
        return next();
    }

    /** Waits for the call to succeed and returns its only response, or null if it has none. */
    synchronized R awaitResponse() throws InterruptedException, StatusException {
        awaitsClose = true;
        while (closeStatus == null) {
            wait();
        }
        throwIfFailed();
        if (responses.size() > 1) {
            throw Status.INTERNAL.withDescription("more than one response").asException();
        }
        return responses.poll();
    }

    private void throwIfFailed() throws StatusException {
        if (!closeStatus.isOk()) {
            throw closeStatus.asException(trailers);
        }
    }

    /** Cancels the call if it is active, and discards buffered responses. */
    @Override
    public void close() {
        synchronized (this) {
            responses.clear();
            if (closeStatus != null) {
                return;
            }
        }
        call.cancel("closed by the caller", null);
    }

    private final class ResponseListener extends ClientCall.Listener<R> {
        @Override
        public void onReady() {
            synchronized (BlockingCall.this) {
                BlockingCall.this.notifyAll();
            }
        }

        @Override
        public void onMessage(R response) {
            synchronized (BlockingCall.this) {
                responses.add(response);
                if (!awaitsClose) {
                    BlockingCall.this.notifyAll();
                }
            }
        }

        @Override
        public void onClose(Status status, Metadata metadata) {
            synchronized (BlockingCall.this) {
                closeStatus = status;
                trailers = metadata;
                if (!status.isOk()) {
                    // Free the responses, because the caller may have abandoned the call.
                    responses.clear();
                }
                BlockingCall.this.notifyAll();
            }
        }
    }
}
