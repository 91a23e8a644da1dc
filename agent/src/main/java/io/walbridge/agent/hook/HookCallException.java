// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.hook;

/**
 * Wraps a checked exception that a method of Kafka has thrown. A call through a method handle declares Throwable, and the
 * static methods here let callers avoid declaring it too.
 */
public final class HookCallException extends RuntimeException {
    private static final long serialVersionUID = 1L;

    private HookCallException(Throwable cause) {
        super(cause);
    }

    /** Code that calls hooks. */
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

    /**
     * Rethrows an unchecked exception, and wraps a checked one. It never returns; its result type lets a caller write
     * {@code throw rethrow(e)}, so that the compiler knows that.
     */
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
