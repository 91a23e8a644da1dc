// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.checkpoint;

import java.util.concurrent.atomic.AtomicReference;

/**
 * A position from which an upload resumes. A checkpointed position is used optimistically while {@link Resumption}
 * verifies it against the WAL. Thread-safe.
 */
public final class Claim {
    private enum State { UNVERIFIED, VERIFYING, VALID, INVALID }

    private final StoredEnd position;
    private final AtomicReference<State> state;

    Claim(StoredEnd position) {
        this(position, State.UNVERIFIED);
    }

    private Claim(StoredEnd position, State state) {
        this.position = position;
        this.state = new AtomicReference<>(state);
    }

    /** Wraps a position that this process uploaded, which needs no verification. */
    public static Claim verified(StoredEnd position) {
        return new Claim(position, State.VALID);
    }

    public StoredEnd position() {
        return position;
    }

    public boolean isValid() {
        return state.get() == State.VALID;
    }

    public boolean isInvalid() {
        return state.get() == State.INVALID;
    }

    /** If this returns true, the caller must verify the position and call completeCheck or abortCheck. */
    boolean beginCheck() {
        return state.compareAndSet(State.UNVERIFIED, State.VERIFYING);
    }

    void completeCheck(boolean valid) {
        state.set(valid ? State.VALID : State.INVALID);
    }

    void abortCheck() {
        state.set(State.UNVERIFIED);
    }
}
