// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.check;

/** Thrown if an argument is wrong. The message states the problem and the valid values. */
final class UsageException extends Exception {
    private static final long serialVersionUID = 1L;

    UsageException(String message) {
        super(message);
    }
}
