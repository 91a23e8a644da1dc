// SPDX-License-Identifier: Apache-2.0
package org.apache.kafka.server.log.remote.storage;

/**
 * Thrown by a copy if the broker was restored on another host. All further copies of this broker epoch fail too. Not in the KIP.
 */
public final class RemoteWalFencedException extends RemoteStorageException {
    private static final long serialVersionUID = 1L;

    /** @param cause may be null */
    public RemoteWalFencedException(String message, Throwable cause) {
        super(message, cause);
    }
}
