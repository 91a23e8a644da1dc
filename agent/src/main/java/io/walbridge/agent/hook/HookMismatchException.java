// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.hook;

/** Thrown if this Kafka version lacks a hook or has changed its signature. The message names the hook. */
public final class HookMismatchException extends Exception {
    private static final long serialVersionUID = 1L;

    HookMismatchException(String hook, Throwable cause) {
        super(hook, cause);
    }

    /** Returns one line with the Kafka version, the hook and the cause. */
    public String describe() {
        return "Kafka " + KafkaVersion.get() + " lacks the hook " + getMessage() + " (" + getCause() + ")";
    }
}
