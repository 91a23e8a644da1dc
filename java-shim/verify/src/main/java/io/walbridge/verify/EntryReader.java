// SPDX-License-Identifier: Apache-2.0
package io.walbridge.verify;

import org.apache.kafka.server.log.remote.storage.RemoteStorageException;
import org.apache.kafka.server.log.remote.storage.RemoteWalLogSegmentMetadata;

import java.io.IOException;

/** Reads a complete entry from the WAL. */
@FunctionalInterface
interface EntryReader {
    byte[] read(RemoteWalLogSegmentMetadata entry) throws IOException, RemoteStorageException;
}
