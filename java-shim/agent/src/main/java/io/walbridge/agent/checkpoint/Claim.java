// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.checkpoint;

import java.util.concurrent.atomic.AtomicReference;

/**
 * A position from which an upload resumes. A checkpointed position is used optimistically while {@link Resumption}
 * verifies it against the WAL. Thread-safe.
 */
public final class Claim {
    private enum State { OPEN, BEING_CHECKED, TRUE, FALSE }

    private final StoredEnd end;
    private final AtomicReference<State> state;

    Claim(StoredEnd end) {
        this(end, State.OPEN);
    }

    private Claim(StoredEnd end, State state) {
        this.end = end;
        this.state = new AtomicReference<>(state);
    }

    /** Wraps a position that this process uploaded, which needs no verification. */
    public static Claim known(StoredEnd end) {
        return new Claim(end, State.TRUE);
    }

    public StoredEnd end() {
        return end;
    }

    public boolean isTrue() {
        return state.get() == State.TRUE;
    }

    public boolean isFalse() {
        return state.get() == State.FALSE;
    }

    /** If this returns true, the caller must verify the position and call completeCheck or abortCheck. */
    boolean beginCheck() {
        return state.compareAndSet(State.OPEN, State.BEING_CHECKED);
    }

    void settle(boolean holds) {
        state.set(holds ? State.TRUE : State.FALSE);
    }

    void reopen() {
        state.set(State.OPEN);
    }
}
