// SPDX-License-Identifier: Apache-2.0
package io.walbridge.shim;

import org.apache.kafka.server.log.remote.storage.RemoteStorageException;

/** Thrown if the daemon has not stored an upload of the relay. The leader must send its records inline, in the Fetch response. */
public final class CopyDeclinedException extends RemoteStorageException {
    private static final long serialVersionUID = 1L;

    private final String reason;

    /** @param reason a RelayCause.reason of health.proto, such as below_min_size */
    public CopyDeclinedException(String reason) {
        super("the daemon declined the copy: " + reason);
        this.reason = reason;
    }

    public String reason() {
        return reason;
    }
}
