// SPDX-License-Identifier: Apache-2.0
package io.walbridge.shim;

import org.apache.kafka.server.log.remote.storage.RemoteStorageException;

/** This broker was restored on another host since it started. Nothing that it stores counts any more. */
public final class BrokerFencedException extends RemoteStorageException {
    private static final long serialVersionUID = 1L;


    BrokerFencedException(String message, Throwable cause) {
        super(message, cause);
    }
}
