// SPDX-License-Identifier: Apache-2.0
package org.apache.kafka.server.log.remote.storage;

/**
 * Thrown if a storage manager chooses not to store a copy for the relay, for example because that would cost more than it saves.
 * The leader then sends the records inline, in the Fetch response. Not in the KIP.
 */
public final class RemoteWalDeclinedException extends RemoteStorageException {
    private static final long serialVersionUID = 1L;

    private final String reason;

    /** @param reason a RelayCause.reason of health.proto, such as below_min_size */
    public RemoteWalDeclinedException(String reason) {
        super("the copy was declined: " + reason);
        this.reason = reason;
    }

    /** Returns the cause under which the status counts the inline records. */
    public String reason() {
        return reason;
    }
}
