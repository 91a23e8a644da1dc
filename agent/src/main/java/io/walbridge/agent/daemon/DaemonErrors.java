// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.daemon;

import io.grpc.Status;

/** Describes to an operator why the daemon has not responded. */
public final class DaemonErrors {
    private DaemonErrors() {}

    public static String describeMissingSocket(DaemonClient daemon) {
        return "cannot find the Unix socket of the " + daemon;
    }

    public static String describe(DaemonClient daemon, Throwable error) {
        Status status = Status.fromThrowable(error);
        if (status.getCode() == Status.Code.DEADLINE_EXCEEDED) {
            return "the " + daemon + " timed out";
        }
        String detail = status.getCause() == null ? status.getDescription() : status.getCause().getMessage();
        return daemon + ": " + detail;
    }
}
