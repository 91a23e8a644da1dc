// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.kafka;

/** Wraps a checked exception thrown by a hook. */
final class HookCallException extends RuntimeException {
    private static final long serialVersionUID = 1L;

    private HookCallException(Throwable cause) {
        super(cause);
    }

    interface Call<T> {
        T call() throws Throwable;
    }

    /** Runs code that calls hooks. It must cast each result, because the cast determines invokeExact's signature. */
    static <T> T call(Call<T> call) {
        try {
            return call.call();
        } catch (Throwable e) {
            throw rethrow(e);
        }
    }

    /** Rethrows unchecked exceptions and wraps checked ones. */
    static RuntimeException rethrow(Throwable thrown) {
        if (thrown instanceof RuntimeException e) {
            throw e;
        }
        if (thrown instanceof Error e) {
            throw e;
        }
        throw new HookCallException(thrown);
    }
}
