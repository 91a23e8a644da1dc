// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.checkpoint;

import java.util.concurrent.atomic.AtomicReference;

/**
 * A position from which an upload resumes. A checkpointed position is used optimistically while
 * {@link CheckpointVerifier} verifies it against the backup. Thread-safe.
 */
public final class ResumePoint {
    private enum State { UNVERIFIED, VERIFYING, VALID, INVALID }

    private final UploadPosition position;
    private final AtomicReference<State> state;

    /** Wraps a position from a checkpoint, which is not verified yet. */
    ResumePoint(UploadPosition position) {
        this(position, State.UNVERIFIED);
    }

    private ResumePoint(UploadPosition position, State state) {
        this.position = position;
        this.state = new AtomicReference<>(state);
    }

    /** Wraps a position that this process uploaded, which needs no verification. */
    public static ResumePoint verified(UploadPosition position) {
        return new ResumePoint(position, State.VALID);
    }

    public UploadPosition position() {
        return position;
    }

    /** Until the position has been verified, both this and {@link #isInvalid} are false. */
    public boolean isValid() {
        return state.get() == State.VALID;
    }

    public boolean isInvalid() {
        return state.get() == State.INVALID;
    }

    /** If this returns true, the caller must verify the position, and then call markValid, markInvalid or abortCheck. */
    boolean tryBeginCheck() {
        return state.compareAndSet(State.UNVERIFIED, State.VERIFYING);
    }

    void markValid() {
        state.set(State.VALID);
    }

    void markInvalid() {
        state.set(State.INVALID);
    }

    /** Ends a check without a result, so that a later check can begin. */
    void abortCheck() {
        state.set(State.UNVERIFIED);
    }
}
