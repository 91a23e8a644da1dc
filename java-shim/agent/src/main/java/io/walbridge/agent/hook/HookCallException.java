// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.hook;

/** Wraps a checked exception thrown by a hook. */
public final class HookCallException extends RuntimeException {
    private static final long serialVersionUID = 1L;

    private HookCallException(Throwable cause) {
        super(cause);
    }

    public interface Call<T> {
        T call() throws Throwable;
    }

    /** Runs code that calls hooks. It must cast each result, because the cast determines invokeExact's signature. */
    public static <T> T call(Call<T> call) {
        try {
            return call.call();
        } catch (Throwable e) {
            throw rethrow(e);
        }
    }

    /** Rethrows unchecked exceptions and wraps checked ones. */
    public static RuntimeException rethrow(Throwable thrown) {
        if (thrown instanceof RuntimeException e) {
            throw e;
        }
        if (thrown instanceof Error e) {
            throw e;
        }
        throw new HookCallException(thrown);
    }
}
