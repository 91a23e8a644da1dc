// SPDX-License-Identifier: Apache-2.0
package org.apache.kafka.server.log.remote.storage;

/**
 * Thrown if a copy can never be stored, for example because one of its record batches is corrupt. The caller then copies the
 * sections separately, so that the invalid one does not block the others. Not in the KIP.
 */
public final class RemoteWalRejectedException extends RemoteStorageException {
    private static final long serialVersionUID = 1L;

    private final String reason;

    /**
     * @param reason what is wrong with the copy, for an operator
     * @param cause may be null
     */
    public RemoteWalRejectedException(String message, String reason, Throwable cause) {
        super(message, cause);
        this.reason = reason;
    }

    /** Returns what is wrong with the copy. The status shows it. */
    public String reason() {
        return reason;
    }
}
