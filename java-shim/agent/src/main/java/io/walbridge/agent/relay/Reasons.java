// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.relay;

/** The values of RelayCause.reason that the agent reports. The daemon's package health explains them. */
final class Reasons {
    static final String NO_DAEMON = "no_daemon";
    static final String SLOW = "slow";
    static final String READ_FAILED = "read_failed";
    static final String CATCH_UP = "catch_up";
    static final String POLICY = "policy";
    static final String UPLOAD_TIMEOUT = "upload_timeout";
    static final String STORE_UNAVAILABLE = "store_unavailable";

    private Reasons() {}
}
