// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.check;

/**
 * Whether a feature may run on a broker.
 *
 * @param reason why the feature must not run; it is empty if the feature may run
 */
public record Verdict(Status status, String reason) {
    public static final Verdict SUPPORTED = new Verdict(Status.SUPPORTED, "");

    /** The names of these constants, in lower case, are part of the JSON output. */
    public enum Status {
        /** The feature may run. */
        SUPPORTED,
        /** The hooks match, but the Kafka version is untested. The operator can accept the risk. */
        UNTESTED,
        /** Kafka lacks a hook. Only another version of Walbridge or of Kafka can help. */
        MISMATCH,
        /** The broker's configuration rules the feature out. The check command reads no configuration, and never reports this. */
        MISCONFIGURED
    }

    public boolean isSupported() {
        return status == Status.SUPPORTED;
    }
}
