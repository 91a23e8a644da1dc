// SPDX-License-Identifier: Apache-2.0
package io.walbridge.shim;

import org.apache.kafka.server.log.remote.storage.RemoteStorageException;

/** Thrown if this broker was fenced by a restore on another host. Its further uploads are rejected. */
public final class BrokerFencedException extends RemoteStorageException {
    private static final long serialVersionUID = 1L;

    BrokerFencedException(String message, Throwable cause) {
        super(message, cause);
    }
}
